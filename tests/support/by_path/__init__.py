"""Sources, their origins and their URLs."""
