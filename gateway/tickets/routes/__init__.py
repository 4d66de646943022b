"""The routes of tickets and direct uploads."""
