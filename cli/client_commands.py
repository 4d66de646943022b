"""The commands that log in and use the API: `token`, `push`, `import`, `export`, `purge`, `hide` and `takedown`.

This module only declares their options and help, and passes the options on. Each command imports its code inside its
function, so that `--help` stays fast. A command's docstring is its help text.

"Steps", or a "processing", say what to do to a picture, as in `resize:400|format:webp`. A "rendition" is a named result
of such steps that the service stores with the image.
"""

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TYPE_CHECKING, Annotated
from uuid import UUID

import typer

from cli.help import Commands
from cli.messages import WrongUsage

if TYPE_CHECKING:
    import asyncio

    from common.config.settings import Settings


def _run_quietly(name: str, settings: Settings, program: Callable[[asyncio.Event], Awaitable[None]]) -> None:
    """Runs a command, and logs only errors, because these commands print their own progress."""
    from cli.running import run

    run(name, settings.model_copy(update={"log_level": "error"}), program)


def _refuse_bucket_url(out: Path) -> Path:
    """Returns `--out` unchanged, unless it is an `s3://` URL, which would become a local folder named `s3:`."""
    # `Path` has already collapsed the URL's two slashes.
    if str(out).lower().startswith("s3:/"):
        raise WrongUsage(
            "--out must be a folder; to fill a bucket, use `import`, then `export s3://BUCKET/PREFIX --rendition NAME`"
        )
    return out


# The options that several commands share.
OUT = Annotated[
    Path,
    typer.Option(
        metavar="DIR",
        callback=_refuse_bucket_url,
        help="the folder for the results; only results of earlier runs are ever overwritten",
    ),
]
PROCESSING = Annotated[
    str | None,
    typer.Option(
        metavar="STEPS", help="what to do, as in 'resize:400x400:fill|format:webp'; default: DEFAULT_PROCESSING"
    ),
]
RENDITION = Annotated[
    list[str] | None,
    typer.Option(
        metavar="NAME=STEPS", help="one of several pictures to make, as in 'thumb=resize:200x200:fill'; repeatable"
    ),
]
GATEWAY = Annotated[
    str | None,
    typer.Option(help="the service to talk to; default: the one on this machine, which is started if it isn't running"),
]
TAG = Annotated[list[str] | None, typer.Option(metavar="TEXT", help="a tag for every image; repeatable")]
EXCLUDE = Annotated[
    list[str] | None,
    typer.Option(metavar="PATTERN", help="files or folders to leave out, as in '*.tif' or drafts; repeatable"),
]
PDF = Annotated[bool, typer.Option("--pdf", help="also send PDF files")]
VIDEO = Annotated[bool, typer.Option("--video", help="also send videos")]
RAW = Annotated[bool, typer.Option("--raw", help="also send camera raw files")]
INCLUDE_CLOSED = Annotated[
    bool,
    typer.Option(
        "--include-closed", help="also send files that were trashed or otherwise closed to strangers, and publish them"
    ),
]
API_KEY = Annotated[
    str | None,
    typer.Option(
        metavar="KEY", help="log in with an API key; default: IMAGE_PROCESSOR_KEY, unless you give another login"
    ),
]
USER = Annotated[str | None, typer.Option(help="the user who logs in; default: user")]
PASSWORD = Annotated[
    str | None, typer.Option(envvar="KEYCLOAK_PASSWORD", help="the user's password; default: password")
]
CLIENT_ID = Annotated[
    str | None,
    typer.Option(
        envvar="IMAGE_PROCESSOR_CLIENT_ID",
        metavar="ID",
        help="the id of a backend's client; without a secret, the public client through which the user logs in",
    ),
]
CLIENT_SECRET = Annotated[
    str | None,
    typer.Option(
        envvar="IMAGE_PROCESSOR_CLIENT_SECRET",
        metavar="SECRET",
        help="log in as the backend --client-id, not as a user",
    ),
]

app = Commands()


@app.command()
def token(
    user: USER = None,
    password: PASSWORD = None,
    url: Annotated[
        str | None,
        typer.Option(
            help=(
                "where to log in: Keycloak or the service; default: "
                "the issuer you have set, a standalone on port 3000 or started in this folder, or Keycloak"
            )
        ),
    ] = None,
    client_id: CLIENT_ID = None,
    client_secret: CLIENT_SECRET = None,
) -> None:
    """Print an access token for a user or a backend.

    A backend logs in with --client-id and --client-secret. An API key needs no token: send the key in its place."""
    import asyncio

    from cli.api.api_client import issuer_login, token_from_issuer
    from common.config.settings import load

    settings = load()
    login = issuer_login(settings, user, password, client_id, client_secret)
    typer.echo(asyncio.run(token_from_issuer(settings, url, login)))


@app.command()
def push(
    paths: Annotated[list[Path], typer.Argument(metavar="PATH...", help="pictures, and folders with pictures")],
    out: OUT = Path("processed"),
    processing: PROCESSING = None,
    rendition: RENDITION = None,
    tag: TAG = None,
    exclude: EXCLUDE = None,
    pdf: PDF = False,
    video: VIDEO = False,
    raw: RAW = False,
    again: Annotated[
        bool,
        typer.Option("--again", help="make existing results again, and overwrite them even if you have edited them"),
    ] = False,
    include_closed: INCLUDE_CLOSED = False,
    as_json: Annotated[
        bool,
        typer.Option(
            "--json", help="print a JSON object for each file, with its id and links, and a last one with the totals"
        ),
    ] = False,
    url: GATEWAY = None,
    api_key: API_KEY = None,
    user: USER = None,
    password: PASSWORD = None,
    client_id: CLIENT_ID = None,
    client_secret: CLIENT_SECRET = None,
) -> None:
    """Send pictures or folders, and save the results.

    FOLDER/a/cat.jpg becomes DIR/a/cat.jpg. With --rendition, it becomes DIR/NAME/a/cat.jpg for each NAME. \
Several folders keep
    their names below DIR. Dot files, recycle bins, a NAS's snapshots and thumbnails, and a .photoslibrary's previews
    are left out.

    If two results would have the same name, the later one in the alphabet gets a number, as in cat-2.jpg. If you have
    both cat.heic and cat.jpg, the HEIC's result gets the number.

    If this was interrupted, run it again. It only sends files that are new or have changed, \
even if you have moved the folders.

    With --tag, it also tags the images of earlier runs. If it can't find one of those, it sends the file again.

    It skips and counts the pictures that you have trashed or taken down, also with --again.

    Exit codes: 0 if all went well, 1 if something failed, 2 for wrong options, 130 after Ctrl-C."""
    from cli.api.api_client import choose_login
    from cli.moving.push.command import requested_renditions, requested_tags, run_push
    from cli.moving.push.send_files import PushOptions
    from common.config.settings import load
    from common.formats import opt_ins_of

    settings = load()
    login = choose_login(settings, api_key, user, password, client_id, client_secret)
    renditions = requested_renditions(processing, rendition or [])
    tags = requested_tags(tag or [])
    extra_file_kinds = opt_ins_of(pdf=pdf, video=video, raw=raw)
    options = PushOptions(
        paths,
        out,
        renditions,
        again=again,
        include_closed=include_closed,
        tags=tags,
        exclude=exclude or [],
        opt_ins=extra_file_kinds,
    )
    _run_quietly("push", settings, lambda stop: run_push(settings, url, login, options, stop, as_json=as_json))


@app.command("import")
def import_(
    source: Annotated[
        str, typer.Argument(metavar="SOURCE", help="s3://BUCKET/PREFIX, a folder, or a file with a list of URLs")
    ],
    out: Annotated[
        Path, typer.Option(metavar="FILE", help="the file for the report: a CSV of key, id, link and error")
    ] = Path("imported.csv"),
    tag: TAG = None,
    exclude: EXCLUDE = None,
    pdf: PDF = False,
    video: VIDEO = False,
    raw: RAW = False,
    key_prefix: Annotated[
        str | None, typer.Option(metavar="TEXT", help="a prefix for every image key, as in old-shop/")
    ] = None,
    link: Annotated[
        str,
        typer.Option(
            metavar="STEPS", help="the processing of the links in the report, unless it would uncover something"
        ),
    ] = "resize:1600:down|format:auto",
    processing: Annotated[
        str, typer.Option(metavar="STEPS", help="a rendition to make of each picture during the import")
    ] = "none",
    rendition: RENDITION = None,
    verify: Annotated[
        bool, typer.Option("--verify", help="fetch imported files again: report changed ones, restore lost originals")
    ] = False,
    replace: Annotated[
        bool,
        typer.Option("--replace", help="fetch files that were imported before, and replace those that have changed"),
    ] = False,
    uncover: Annotated[
        bool, typer.Option("--uncover", help="with --replace, also replace pictures that hide an area or faces")
    ] = False,
    include_closed: INCLUDE_CLOSED = False,
    trust_hiding: Annotated[
        bool,
        typer.Option(
            "--trust-hiding", help="for exported images without an original: their pictures hide what their steps say"
        ),
    ] = False,
    encoding: Annotated[
        str | None, typer.Option(metavar="NAME", help="the list's encoding if it isn't UTF-8 or UTF-16, as in cp1252")
    ] = None,
    url_column: Annotated[
        list[str] | None, typer.Option(metavar="NAME", help="a list's column of URLs; may be repeated")
    ] = None,
    key_column: Annotated[
        str | None, typer.Option(metavar="NAME", help="a list's column that names the picture or product")
    ] = None,
    cloudinary: Annotated[bool, typer.Option("--cloudinary", help="the CSV is Cloudinary's export")] = False,
    url: GATEWAY = None,
    api_key: API_KEY = None,
    user: USER = None,
    password: PASSWORD = None,
    client_id: CLIENT_ID = None,
    client_secret: CLIENT_SECRET = None,
) -> None:
    """Copy a collection of pictures into the service.

    It writes each picture's id and link to a CSV.

    SOURCE may be a product export of Shopify or WooCommerce, or a CSV of your own with the columns url, \
key and tags. Your CSV's
    other columns become metadata. A bucket is read with your AWS credentials, AWS_REGION and AWS_ENDPOINT_URL.

    If `export` wrote SOURCE, its images get their keys, file names, tags, metadata, focus and windows back. Stored
    images whose labels differ are named, and --replace restores the labels of those that have a key.

    SOURCE may also be Cloudinary's export, as JSON or, with --cloudinary, as CSV. Its pictures are imported, \
and their
    public ids become the image keys.

    If this was interrupted, run it again. It skips files whose image key exists, so it stores nothing twice.
    It also skips the pictures that you have trashed, taken down or otherwise closed, and names them in the report.

    With --replace, a changed file becomes a new image, which takes over the old image's key, tags and metadata. \
The old image
    stays, so its links keep working. A file fails if it would show what the old image hides, unless you add --uncover.

    Exit codes: 0 if all went well, 1 if something failed, 2 for wrong options or an unreadable list, \
130 after Ctrl-C."""
    from cli.api.api_client import choose_login
    from cli.moving.importing.command import run_import
    from cli.moving.importing.lists.columns import ListOptions
    from cli.moving.importing.options import ImportOptions
    from cli.moving.importing.sources.inputs import open_source
    from cli.moving.push.command import requested_renditions, requested_tags
    from common.config.settings import load
    from common.domain.delivery.link import slashes_to_bars
    from common.domain.images.label_checks import MAX_TAGS
    from common.formats import opt_ins_of

    if uncover and not replace:
        raise WrongUsage("--uncover only concerns replacements; add --replace, or leave it out")
    settings = load()
    login = choose_login(settings, api_key, user, password, client_id, client_secret)
    # Unlike `push`, an import makes no rendition by default: it only stores the originals.
    steps = None if processing.strip().lower() == "none" else processing
    wants_renditions = bool(steps or rendition)
    renditions = requested_renditions(steps, rendition or []) if wants_renditions else {}
    extra_file_kinds = opt_ins_of(pdf=pdf, video=video, raw=raw)
    import_options = ImportOptions(
        renditions,
        link=slashes_to_bars(link),
        tags=requested_tags(tag or []),
        key_prefix=key_prefix or "",
        verify=verify,
        replace=replace,
        uncover=uncover,
        include_closed=include_closed,
        trust_hiding=trust_hiding,
        opt_ins=extra_file_kinds,
    )
    # A list may give each picture tags of its own, as far as --tag has left room for them.
    max_tags_per_row = MAX_TAGS - len(import_options.tags)
    list_options = ListOptions(encoding, url_column or [], key_column, max_tags_per_row, cloudinary)
    source_context = open_source(settings, source, exclude or [], list_options, extra_file_kinds)
    _run_quietly(
        "import", settings, lambda stop: run_import(settings, url, login, source_context, import_options, out, stop)
    )


@app.command()
def export(
    destination: Annotated[str, typer.Argument(metavar="DEST", help="a folder, or s3://BUCKET/PREFIX")],
    owner: Annotated[
        str | None, typer.Option(metavar="ACCOUNT", help="the account whose images an admin exports; default: your own")
    ] = None,
    tag: Annotated[list[str] | None, typer.Option(metavar="TEXT", help="only images with this tag; repeatable")] = None,
    key_prefix: Annotated[
        str | None, typer.Option(metavar="TEXT", help="only images whose key begins with this")
    ] = None,
    rendition: Annotated[
        str | None, typer.Option(metavar="NAME", help="copy this rendition instead of the original")
    ] = None,
    url: GATEWAY = None,
    api_key: API_KEY = None,
    user: USER = None,
    password: PASSWORD = None,
    client_id: CLIENT_ID = None,
    client_secret: CLIENT_SECRET = None,
) -> None:
    """Copy an account's pictures to a folder or a bucket.

    Originals have their GPS data, and nothing in them is hidden. Sources' copies, \
the trash and earlier versions are left out.

    A second run copies only what has changed, and deletes nothing. `import DEST` restores the images with their labels,
    except those that were trashed or deleted before the last run.

    Exit codes: 0 if all went well, 1 if something failed or DEST has a file that was hidden or taken down, \
2 for wrong options or if all exported images are gone, 130 after Ctrl-C."""
    from cli.api.api_client import choose_login
    from cli.moving.export.command import Selection, run_export
    from cli.moving.push.command import requested_tags
    from common.config.settings import load

    settings = load()
    login = choose_login(settings, api_key, user, password, client_id, client_secret)
    selection = Selection(owner, requested_tags(tag or []), key_prefix, rendition)
    _run_quietly("export", settings, lambda stop: run_export(settings, url, login, destination, selection, stop))


@app.command()
def purge(
    pictures: Annotated[
        list[str], typer.Argument(metavar="URL...", help="any URL of each picture, in any size or dialect")
    ],
    force: Annotated[
        bool,
        typer.Option("--force", help="also show the origin's file again if it was trashed or otherwise closed here"),
    ] = False,
    url: GATEWAY = None,
    api_key: API_KEY = None,
    user: USER = None,
    password: PASSWORD = None,
    client_id: CLIENT_ID = None,
    client_secret: CLIENT_SECRET = None,
) -> None:
    """Forget a source's pictures in all sizes.

    The next request asks the origin. Log in as the source's owner, or as an admin.
    Prints each URL with the tags by which a CDN drops its pictures.

    Exit codes: 0 if all went well, 1 if something failed, 2 for wrong options, 130 after Ctrl-C."""
    from cli.api.api_client import choose_login
    from cli.pictures.purge import run_purge
    from common.config.settings import load

    settings = load()
    login = choose_login(settings, api_key, user, password, client_id, client_secret)
    _run_quietly("purge", settings, lambda stop: run_purge(settings, url, login, pictures, stop, force=force))


@app.command()
def hide(
    image_id: Annotated[UUID, typer.Argument(metavar="ID", help="the image, which must not be an earlier version")],
    steps: Annotated[str | None, typer.Argument(metavar="[STEPS]", help="what to hide, as in redact:faces")] = None,
    file: Annotated[Path | None, typer.Option(help="an edited JPEG, PNG, WebP or GIF, in place of STEPS")] = None,
    yes: Annotated[
        bool, typer.Option("--yes", help="don't ask; exit with 1 if an earlier version is outside the trash")
    ] = False,
    url: GATEWAY = None,
    api_key: API_KEY = None,
    user: USER = None,
    password: PASSWORD = None,
    client_id: CLIENT_ID = None,
    client_secret: CLIENT_SECRET = None,
) -> None:
    """Hide an area in all pictures of an image.

    It makes a redacted copy, and saves that and the image's earlier versions, so that you can look at them. If you
    agree, it replaces the image with the copy, trashes the image, and checks that the image's links give 404.

    Log in as the image's owner. If this was interrupted, run it again.

    Coordinates count on the upright picture, even if the photo is stored turned. \
"Draw the area" on the web page finds them.

    Exit codes: 0 if all went well, 1 if something failed or another image may still show the area, \
2 for wrong
    options, 130 after Ctrl-C."""
    from cli.api.api_client import choose_login
    from cli.pictures.hide.command import requested_edit, run_hide
    from common.config.settings import load

    settings = load()
    login = choose_login(settings, api_key, user, password, client_id, client_secret)
    edit = requested_edit(settings, steps, file)
    _run_quietly(
        "hide", settings, lambda stop: run_hide(settings, url, login, image_id, edit, stop, interactive=not yes)
    )


@app.command()
def takedown(
    picture: Annotated[
        str, typer.Argument(metavar="PICTURE", help="an image's id, a link, or a URL by path in any dialect")
    ],
    reason: Annotated[str | None, typer.Option(metavar="TEXT", help="why, for the list of refused files")] = None,
    url: GATEWAY = None,
    api_key: API_KEY = None,
    user: USER = None,
    password: PASSWORD = None,
    client_id: CLIENT_ID = None,
    client_secret: CLIENT_SECRET = None,
) -> None:
    """Take a picture down, and keep its file out.

    It trashes the image, its earlier versions and the account's other images of the same file. The account then refuses
    the file, also from a source's origin. Log in as the picture's owner, or as an admin.

    It waits until all gateways know, fetches the picture without a login, and says where copies remain. You can
    repeat it to check again.

    Exit codes: 0 if all went well, 1 if something failed or a URL may still show the picture, 2 for wrong options,
    130 after Ctrl-C."""
    from cli.api.api_client import choose_login
    from cli.pictures.takedown import requested_picture, run_takedown
    from common.config.settings import load

    settings = load()
    login = choose_login(settings, api_key, user, password, client_id, client_secret)
    target = requested_picture(picture)
    _run_quietly("takedown", settings, lambda stop: run_takedown(settings, url, login, target, reason, stop))
