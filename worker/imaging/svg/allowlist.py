"""Lists the elements and attributes that stay in a cleaned SVG.

None of them runs code, and only `href`, `src` and CSS name files.

Sources: SVG 2, appendices F to H; Filter Effects 1; SVG Animations 2; HTML, sections 4 and 15; MathML Core.
"""

from worker.imaging.svg.document import HTML, MATH


def _names(text: str, prefix: str = "") -> frozenset[str]:
    return frozenset(prefix + name for name in text.split())


ANIMATIONS = _names("animate animateMotion animateTransform set")
EMPTY_HTML = _names("br col hr img wbr", HTML)
"""An HTML parser expects no end tag for these."""

_SVG = """
    a circle clipPath defs desc ellipse filter foreignObject g image line linearGradient marker mask mpath path pattern
    polygon polyline radialGradient rect stop style svg switch symbol text textPath title tspan use view feBlend
    feColorMatrix feComponentTransfer feComposite feConvolveMatrix feDiffuseLighting feDisplacementMap feDistantLight
    feDropShadow feFlood feFuncA feFuncB feFuncG feFuncR feGaussianBlur feImage feMerge feMergeNode feMorphology
    feOffset fePointLight feSpecularLighting feSpotLight feTile feTurbulence
"""
_HTML = """
    a abbr address article aside b bdi bdo big blockquote body caption center cite code colgroup dd del details dfn div
    dl dt em figcaption figure font footer h1 h2 h3 h4 h5 h6 head header hgroup html i ins kbd label li main mark menu
    nav nobr ol p pre q rp rt ruby s samp section small span strike strong style sub summary sup table tbody td tfoot th
    thead time tr tt u ul var
"""
_MATH = """
    math merror mfrac mi mmultiscripts mn mo mover mpadded mphantom mprescripts mroot mrow ms mspace msqrt mstyle msub
    msubsup msup mtable mtd mtext mtr munder munderover none semantics
"""
ELEMENTS = ANIMATIONS | EMPTY_HTML | _names(_SVG) | _names(_HTML, HTML) | _names(_MATH, MATH)

HTML_WITHOUT_TEXT = _names(
    """
    applet area audio base button canvas datalist dialog embed frame frameset iframe input link meta noembed noframes
    noscript object optgroup option param select source template textarea title track video
    """,
    HTML,
)
"""These go with all that is in them.

Any other HTML element that isn't allowed leaves its text.
"""

ATTRIBUTES = _names(
    # Of any element
    """
    class href id lang media requiredExtensions requiredFeatures role style systemLanguage type version xml:lang
    xml:space
    """
    # Geometry, paint servers, markers and text
    """
    clipPathUnits cx cy d dx dy fr fx fy gradientTransform gradientUnits height lengthAdjust markerHeight markerUnits
    markerWidth maskContentUnits maskUnits method offset orient path pathLength patternContentUnits patternTransform
    patternUnits points preserveAspectRatio r refX refY rotate rx ry side spacing spreadMethod startOffset textLength
    viewBox width x x1 x2 y y1 y2
    """
    # Presentation
    """
    alignment-baseline baseline-shift clip clip-path clip-rule color color-interpolation color-interpolation-filters
    color-rendering cursor direction display dominant-baseline enable-background fill fill-opacity fill-rule filter
    flood-color flood-opacity font font-family font-kerning font-size font-size-adjust font-stretch font-style
    font-variant font-weight glyph-orientation-horizontal glyph-orientation-vertical image-rendering isolation kerning
    letter-spacing lighting-color marker marker-end marker-mid marker-start mask mask-type mix-blend-mode opacity
    overflow paint-order pointer-events shape-rendering stop-color stop-opacity stroke stroke-dasharray
    stroke-dashoffset stroke-linecap stroke-linejoin stroke-miterlimit stroke-opacity stroke-width text-anchor
    text-decoration text-overflow text-rendering transform transform-origin unicode-bidi vector-effect visibility
    white-space word-spacing writing-mode
    """
    # Filters
    """
    amplitude azimuth baseFrequency bias diffuseConstant divisor edgeMode elevation exponent filterUnits in in2
    intercept k1 k2 k3 k4 kernelMatrix kernelUnitLength limitingConeAngle mode numOctaves operator order pointsAtX
    pointsAtY pointsAtZ preserveAlpha primitiveUnits radius result scale seed slope specularConstant specularExponent
    stdDeviation stitchTiles surfaceScale tableValues targetX targetY values xChannelSelector yChannelSelector z
    """
    # Animations
    """
    accumulate additive attributeName attributeType begin by calcMode dur end from keyPoints keySplines keyTimes max min
    repeatCount repeatDur restart to
    """
    # HTML
    """
    align alt bgcolor border bordercolor cellpadding cellspacing clear colspan dir face frame hidden hspace noshade
    nowrap open reversed rowspan rules size span src start title valign value vspace
    """
    # MathML
    """
    accent accentunder columnalign columnspacing columnspan depth displaystyle fence largeop linethickness lspace
    mathbackground mathcolor mathsize mathvariant maxsize minsize movablelimits rowspacing rspace scriptlevel separator
    stretchy symmetric voffset
    """
)
