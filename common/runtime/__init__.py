"""What each of the programs needs to run: an HTTP server, trusted CAs, waking of tasks."""
