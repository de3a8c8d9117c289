"""Code that runs only in an ensemble: forwarding to the leader, quorum loss and reconfig."""
