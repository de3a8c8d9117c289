"""What all services share: admission of a call, its task, its timeout and the queue for large responses."""
