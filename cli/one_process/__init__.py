"""What `standalone` and `serve` need in order to run everything in one process."""
