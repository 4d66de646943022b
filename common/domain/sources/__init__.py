"""Sources, their fetches from an origin, and the variants that their URLs show."""
