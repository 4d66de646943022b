"""Calls addresses that users give, for webhooks and imports, and guards against inner ones."""
