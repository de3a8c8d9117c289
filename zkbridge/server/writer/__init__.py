"""The writer role: the one server that may change the tree, and the tasks that run only there."""
