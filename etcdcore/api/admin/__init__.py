"""The services for operators: Auth, Cluster, Maintenance, health and reflection."""
