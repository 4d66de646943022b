"""How a picture reaches a visitor: signed links, the choice of a format, ranges, and a CDN's tags."""
