"""What the web page's playground asks for: the list of steps, and the translation between processings and URLs."""
