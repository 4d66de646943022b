"""Takes files down, and keeps hidden files out."""
