"""Works out from a table's header which columns hold the URLs, the keys and the metadata.

It knows three kinds of table:

- A strict list is written for this command, with the columns `url`, `key` and `tags`. Each row has its own key, and
  tags or metadata that don't fit are an error.
- A shop's export comes from Shopify or WooCommerce. Only a few known columns become metadata.
- Any other table has its URLs in columns with usual names, such as `Image 2`, or in the columns of --url-column.
"""

import csv
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from cli.moving.importing.lists.cells import column_name
from cli.moving.importing.storing.windows import WINDOW_COLUMNS
from common.domain.images.label_checks import MAX_TAGS

# The usual names of a column with pictures, such as "image", "main photo url" or "picture 2".
USUAL_URL_COLUMN = re.compile(
    r"((additional|base|cover|featured|gallery|main|primary|product|variant) ?)?"
    r"(image|picture|photo)s? ?\d* ?((src|url|link)s?)? ?\d*|attachments"
)
ABOUT_PICTURES = re.compile("image|img|picture|photo")
USUAL_PRODUCT_COLUMNS = ("handle", "url handle", "sku")
# Shopify's exports come with either of two names for each column.
SHOPIFY_GALLERY = ("image src", "product image url")
SHOPIFY_VARIANT = ("variant image", "variant image url")
# The columns that become metadata, with their names there. A shop's other columns are left out, because descriptions
# are too long and costs are private.
SHOPIFY_METADATA = {
    "handle": "handle",
    "url handle": "handle",
    "title": "title",
    "image alt text": "alt",
    "image position": "position",
}
WOOCOMMERCE_METADATA = {"id": "id", "sku": "sku", "name": "name", "parent": "parent"}
# A variation in WooCommerce names its product in `parent`, by the SKU or else as id:123.
WOOCOMMERCE_PRODUCTS = ("parent", "sku", "id")
SHOP_PICTURES = (*SHOPIFY_GALLERY, *SHOPIFY_VARIANT, "images")


@dataclass(frozen=True, slots=True)
class ListOptions:
    """The user's options for a list.

    Attributes:
        max_tags: How many tags a row may add to the tags of --tag.
        cloudinary: The table is Cloudinary's export. This isn't guessed, because the export can also be read as an
            ordinary list, which gives other keys.
    """

    encoding: str | None = None
    url_columns: Sequence[str] = ()
    key_column: str | None = None
    max_tags: int = MAX_TAGS
    cloudinary: bool = False

    def find_url_columns(self, names: Sequence[str]) -> list[str]:
        """Returns the columns that --url-column names, or else the columns that have a usual name for pictures."""
        if requested := set(map(column_name, self.url_columns)):
            return [name for name in names if name and name in requested]
        return [name for name in names if USUAL_URL_COLUMN.fullmatch(name.replace("_", " ").replace("-", " "))]


@dataclass(frozen=True, slots=True)
class Columns:
    """The meaning of a list's columns. The defaults describe a list with one URL on each line.

    Attributes:
        urls: The columns with the pictures' URLs.
        keys: The columns that may hold the key. In each row, the first filled one counts.
        names_products: The key column names a product, which may have several pictures.
        is_strict: The list is written for this command.
        shop_fields: For a shop's export, the columns that become metadata, with their new names.
        reports_other_urls: A picture's URL in any other column is probably a mistake, so the report names it.
    """

    urls: frozenset[str] = frozenset({"url"})
    keys: Sequence[str] = ("key",)
    names_products: bool = False
    is_strict: bool = True
    shop_fields: Mapping[str, str] | None = None
    reports_other_urls: bool = True

    @property
    def is_shop(self) -> bool:
        return self.shop_fields is not None

    @property
    def is_shopify(self) -> bool:
        return self.shop_fields is SHOPIFY_METADATA

    @property
    def is_woocommerce(self) -> bool:
        return self.shop_fields is WOOCOMMERCE_METADATA


def columns_of(names: Sequence[str], options: ListOptions) -> Columns:
    """Works out what the columns with these names mean.

    Raises csv.Error if an option names a missing column, or if two columns that are read have the same name.
    """
    _check_exist(options.url_columns, names, "--url-column")
    if options.key_column:
        _check_exist([options.key_column], names, "--key-column")

    urls = ["url"] if "url" in names and not options.url_columns else options.find_url_columns(names)
    has_only_url_column = urls == ["url"]
    shop_fields = None if has_only_url_column else shop_metadata(names)
    if shop_fields and not options.url_columns:
        urls = [name for name in urls if name in SHOP_PICTURES]

    keys, names_products = _key_columns(names, options, shop_fields, has_only_url_column=has_only_url_column)
    metadata_columns = shop_fields if shop_fields else names
    _check_unique(names, used={*urls, *keys, "tags", *WINDOW_COLUMNS, *metadata_columns})
    return Columns(
        urls=frozenset(urls),
        keys=keys,
        names_products=names_products,
        is_strict=has_only_url_column and not options.key_column,
        shop_fields=shop_fields,
        reports_other_urls=not shop_fields and not options.url_columns,
    )


def _key_columns(
    names: Sequence[str], options: ListOptions, shop_fields: Mapping[str, str] | None, *, has_only_url_column: bool
) -> tuple[Sequence[str], bool]:
    """Returns the columns that may hold a row's key, and whether that key names a product rather than a picture."""
    if options.key_column:
        return [column_name(options.key_column)], shop_fields is not None
    if has_only_url_column or "key" in names:
        return ["key"], False
    if shop_fields is WOOCOMMERCE_METADATA:
        return WOOCOMMERCE_PRODUCTS, True
    return USUAL_PRODUCT_COLUMNS, True


def _check_exist(requested: Sequence[str], names: Sequence[str], option: str) -> None:
    for wanted in requested:
        if column_name(wanted) not in names:
            listed = ", ".join(repr(name[:40]) for name in names[:80] if name)
            raise csv.Error(f"{option}: no column is named {wanted!r}; the list has {listed or 'no header'}")


def _check_unique(names: Sequence[str], used: set[str]) -> None:
    for name, count in Counter(names).items():
        if name and count > 1 and name in used:
            raise csv.Error(f"two columns are named {name!r}; rename one")


def shop_metadata(names: Sequence[str]) -> Mapping[str, str] | None:
    """Recognizes a shop's export by its header, and returns that shop's metadata columns. Otherwise returns None."""
    present = set(names)
    if present & {"handle", "url handle"} and present & set(SHOPIFY_GALLERY):
        return SHOPIFY_METADATA
    if present >= {"type", "images"} and present & {"published", "parent"} and present & {"id", "sku"}:
        return WOOCOMMERCE_METADATA
    return None
