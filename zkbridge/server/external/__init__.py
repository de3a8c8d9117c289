"""Code that runs only on an external etcd cluster."""
