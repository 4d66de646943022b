"""Computes a picture's colours and its BlurHash, for the URLs that describe a picture.

Both are computed from a *thumbnail*: a tiny copy that a worker renders and the gateway reads.
"""

from gateway.dialects.thumbnail.blurhash import MAX_COMPONENTS as MAX_COMPONENTS
from gateway.dialects.thumbnail.blurhash import blurhash_of as blurhash_of
from gateway.dialects.thumbnail.colours import dominant_colours as dominant_colours
from gateway.dialects.thumbnail.colours import main_colours as main_colours
from gateway.dialects.thumbnail.colours import mean_of as mean_of
from gateway.dialects.thumbnail.sampling import SIDE as SIDE
from gateway.dialects.thumbnail.sampling import SIDE_FOR_COLOURS as SIDE_FOR_COLOURS
from gateway.dialects.thumbnail.sampling import Thumbnail as Thumbnail
