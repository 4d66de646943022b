"""The routes of pictures by path, and of purges."""
