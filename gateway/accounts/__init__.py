"""Accounts as a whole, for admins: listing and naming them, setting their quotas, and erasing them."""
