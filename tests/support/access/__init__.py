"""Tokens, API keys and their issuers."""
