"""What we ship around the service: Compose, Kubernetes, nginx and Prometheus."""
