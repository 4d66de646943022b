"""Workers under Kubernetes' real autoscaler.

bench/README.md has the method.
"""
