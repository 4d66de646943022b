"""Cloudinary's SDKs and plug-ins as clients.

They default to Cloudinary's hosts, so each runs behind a guard.
"""
