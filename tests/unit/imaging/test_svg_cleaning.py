"""What cleaning keeps of an SVG, and what it removes.

tests/browser/test_svg.py shows the result in Chromium.
"""

import base64
import io
import random
import re
from html.parser import HTMLParser
from urllib.parse import quote
from xml.etree.ElementTree import canonicalize, fromstring

import pytest
import tinycss2
from PIL import Image, ImageCms, ImageSequence
from PIL.PngImagePlugin import PngInfo

from common.errors import TooLarge, UnsupportedMedia
from common.formats import Limits
from worker.imaging.svg.cleaning import cleaned

XHTML = 'xmlns="http://www.w3.org/1999/xhtml"'
FONT = base64.b64encode(b"wOF2" + bytes(20)).decode()


def svg(body):
    return f'<svg xmlns="http://www.w3.org/2000/svg" width="20" height="10">{body}</svg>'


def label(html):
    return f"<foreignObject><div {XHTML}>{html}</div></foreignObject>"


def clean(body):
    return cleaned(svg(body).encode(), Limits()).decode()


@pytest.mark.parametrize(
    "body",
    [
        (
            "<style>.图层{fill:url(#Dégradé_3)}</style>"
            '<linearGradient id="Dégradé_3"/><g id="image(1)@2x" class="图层 a:b"/>'
        ),
        (
            '<path id="p"/><text xml:lang="ja" xml:space="preserve"> a<textPath href="#p">'
            "<tspan>b</tspan>c</textPath></text>"
        ),
        '<animateMotion dur="1s"><mpath href="#p"/></animateMotion><set href="#a" attributeName="fill" to="red"/>',
        '<use><animate attributeName="href" values="#a; #b"/></use>',
        '<filter href="#other"><feImage href="#a" result="image(1)"/></filter><g filter="url(&quot;#a b&quot;)"/>',
        (
            '<style>@media (min-width:1px){[data-look="neo"]&gt;g{fill:red}}</style>'
            '<g data-look="neo" aria-label="url(a)"/>'
        ),
        f"<style>@font-face{{src:url(data:font/woff2;base64,{FONT})}}</style>",
        label(
            '<style>b{color:red}</style><font color="red">a &lt; '
            'b</font><br/><table><tr><td colspan="2">c</td></tr></table>'
        ),
        label('<math xmlns="http://www.w3.org/1998/Math/MathML"><msqrt><mi>x</mi></msqrt></math>'),
        '<switch><foreignObject requiredExtensions="urn:editor"/><g/></switch>',
    ],
)
def test_what_makes_the_picture_stays(body):
    assert canonicalize(clean(body)) == canonicalize(svg(body))


@pytest.mark.parametrize(
    ("body", "left"),
    [
        ('<g onclick="a()" content="source" data-name="Secret"><!-- note --><metadata>Me</metadata></g>', "<g/>"),
        ('<a href="javascript:a()"><set attributeName="href" to="javascript:a()"/></a>', "<a/>"),
        ('<g><set attributeName="onclick" to="a()"/></g>', "<g/>"),
        ('<g fill="url(other.svg#a) red"/>', '<g fill="url(data:,) red"/>'),
        (r"<style>\&lt;url(a) \1url(b)</style>", "<style>\\3c url(a) \\\ufffdurl(b)</style>"),
        (r"<style>url(data:,\d800)</style>", "<style>url(data:,)</style>"),
        ("<style>@namespace url(urn:a);</style>", '<style>@namespace "urn:a";</style>'),
        (label('<form action="/a">a<input/>b<my-tag>c</my-tag></form>'), label("<div>ab<span>c</span></div>")),
        (
            label('<a href="/a">a</a><img src="/b"/><iframe>c</iframe><style/>'),
            label('<a href="#">a</a><img/><style></style>'),
        ),
    ],
)
def test_the_rest_goes(body, left):
    assert clean(body) == svg(left)


@pytest.mark.parametrize(
    ("css", "error"),
    [("@a" + "(" * 1000, TooLarge), ("@a" + " " * 2_000_000, TooLarge), ("@a " + "1" * 5000, UnsupportedMedia)],
    ids=["depth", "length", "number"],
)
def test_css_that_is_too_much_is_refused(css, error):
    with pytest.raises(error, match="SVG"):
        clean(f"<style>{css}</style>")


def photo(kind, frames=1, **options):
    """Each piece of metadata has the word SECRET."""
    exif = Image.Exif()
    texts = PngInfo()
    file = io.BytesIO()
    exif.update({0x0112: 6, 0x013B: "SECRET author", 0x8825: {18: "SECRET position"}})
    texts.add_text("Author", "SECRET")
    first, *others = (Image.effect_noise((40, 24), 50).convert(options.pop("mode", "RGB")) for _ in range(frames))
    profile = ImageCms.ImageCmsProfile(ImageCms.createProfile("sRGB")).tobytes()
    options |= {"save_all": True, "append_images": others, "duration": 70, "loop": 3} if others else {}
    first.save(file, kind, exif=exif, xmp=b"SECRET", comment=b"SECRET", pnginfo=texts, icc_profile=profile, **options)
    return file.getvalue() + b"SECRET after the end"


def url(content):
    return f"data:image/png;base64,{base64.b64encode(content).decode()}"


def innermost(text):
    content = base64.b64decode(re.search(r"base64,([\w+/=]+)", text)[1])
    assert b"SECRET" not in content
    return innermost(content.decode()) if content.startswith(b"<svg") else content


def look(content):
    image = Image.open(io.BytesIO(content))
    facts = image.getexif().get(0x0112), image.info.get("icc_profile"), image.info.get("loop")
    return facts, [
        (frame.convert("RGBA").tobytes(), frame.info.get("duration")) for frame in ImageSequence.Iterator(image)
    ]


@pytest.mark.parametrize(
    ("kind", "options"),
    [
        ("JPEG", {"restart_marker_blocks": 1}),
        ("JPEG", {"progressive": True}),
        ("JPEG", {"mode": "CMYK"}),
        *((kind, {"frames": frames}) for kind in ("PNG", "WEBP", "GIF") for frames in (1, 3)),
    ],
)
def test_an_inline_picture_loses_its_metadata_and_keeps_its_look(kind, options):
    original = photo(kind, **options)

    assert original.count(b"SECRET") > 1
    assert look(innermost(clean(f'<image href="{url(original)}"/>'))) == look(original)


@pytest.mark.parametrize(
    "body",
    [
        '<filter><feImage href="URL"/></filter>',
        "<style>svg{background:url( 'URL' )}</style>",
        '<g style="--a:Url(URL)"/>',
        '<g cursor="url(URL), auto"/>',
        label('<img src="URL"/>'),
    ],
)
@pytest.mark.parametrize("nested", [False, True])
def test_metadata_go_wherever_the_picture_is(body, nested):
    original = photo("JPEG")
    inner = svg(f'<metadata>SECRET</metadata><image href="{url(original)}"/>')
    address = f"data:image/svg+xml,{quote(inner)}" if nested else url(original)

    assert look(innermost(clean(body.replace("URL", address)))) == look(original)


def words(text):
    return text.split()


TAGS = words("""
    svg g a use image feImage style STYLE title desc set animate script SCRIPT handler foreignObject foreignObject \
div p img
    table form input button iframe object embed link meta base video noscript xmp math mi annotation-xml mglyph
""")
NAMES = words("""
    href HREF xlink:href xml:base src srcset style style fill values to onload ONLOAD onbegin action background \
poster data
    srcdoc is
""")
PIECES = [
    *words("""
        url( URL( u\\72l( \\75rl( \\\\u\\\\72l( image-set( src( @import @\\69mport @namespace //far/ //far/ \
javascript:far ) ( ;
        { } " ' \\ /* */ / *= # #a u+a \\1 \\d800 \\3b a: data:text/html,far </style> <script> <img/src=far> <!-- ]]> &
    """),
    " ",
    "\n",
]
NAMESPACES = ["", "", "", XHTML, 'xmlns="http://www.w3.org/2000/svg"', 'xmlns="http://www.w3.org/1998/Math/MathML"']
ACTIVE = {
    "script",
    "handler",
    "form",
    "input",
    "button",
    "iframe",
    "object",
    "embed",
    "link",
    "meta",
    "base",
    "video",
    "noscript",
}


def random_element(chance, depth):
    def text():
        pieces = "".join(chance.choices(PIECES, k=chance.randrange(8)))
        return pieces.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;").replace('"', "&quot;")

    tag = chance.choice(TAGS)
    attributes = [f'{name}="{text()}"' for name in dict.fromkeys(chance.choices(NAMES, k=4))]
    attributes += [chance.choice(NAMESPACES), f'attributeName="{chance.choice([*NAMES, "href"])}"']
    children = "".join(random_element(chance, depth - 1) for _ in range(depth))
    return f"<{tag} {' '.join(attributes)}>{text()}{children}</{tag}>"


def assert_loads_nothing(tokens):
    for token in tokens:
        assert token.type != "url" or token.value.startswith("#") or token.value == "data:,"
        if token.type == "function":
            assert token.lower_name not in ("image-set", "src")
            assert token.lower_name != "url" or token.arguments[0].value.startswith("#")
        assert_loads_nothing(getattr(token, "arguments", None) or getattr(token, "content", []))


def assert_sheet_loads_nothing(css):
    tokens = tinycss2.parse_component_value_list(css)
    assert "import" not in [token.lower_value for token in tokens if token.type == "at-keyword"]
    assert_loads_nothing(tokens)


def assert_is_inert(tag, attributes):
    assert tag.lower() not in ACTIVE
    for name, value in attributes.items():
        assert name.lower() in ("xmlns", "width", "height", "href", "style", "fill", "values", "to", "attributename")
        assert name.lower() != "href" or value.startswith("#")
        for part in value.split(";") if name == "values" else [value] * (name != "href"):
            assert_loads_nothing(tinycss2.parse_component_value_list(part))
    if tag in ("set", "animate") and (target := attributes.get("attributeName")) not in (None, "fill", "values", "to"):
        assert target == "href"
        assert all(each.strip()[:1] in "#" for name in ("to", "values") for each in attributes.get(name, "").split(";"))


class InPage(HTMLParser):
    def handle_starttag(self, tag, attributes):
        assert_is_inert(tag, dict(attributes))

    def handle_data(self, text):
        if self.cdata_elem == "style":
            assert_sheet_loads_nothing(text)


@pytest.mark.slow
def test_nothing_that_runs_or_loads_survives():
    chance = random.Random(1)
    seen = set()
    refused = 0
    for _ in range(300):
        try:
            text = clean(f"{random_element(chance, 2)}<foreignObject>{random_element(chance, 3)}</foreignObject>")
        except UnsupportedMedia:  # an inline file that is no picture
            refused += 1
            continue

        InPage().feed(text)
        for element in fromstring(text).iter():  # noqa: S314 - our own file
            seen.add(tag := element.tag.partition("}")[2])
            assert_is_inert(tag, element.attrib)
            if tag == "style":
                assert_sheet_loads_nothing(element.text or "")

    assert refused < 30
    assert seen >= {"style", "set", "img", "a", "use", "mi"}
