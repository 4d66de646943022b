"""What is valid at imgix, thumbor or Cloudinary is applied, named as ignored, or refused as a missing feature."""

import pytest

from common.errors import InvalidParameter, UnsupportedOptions
from gateway.dialects.ignored_names import ignored_names, ignored_reasons
from tests.support.by_path.dialect_requests import request, steps


@pytest.mark.parametrize(
    ("dialect", "options", "expected"),
    [
        ("imgix", "trim=alpha", "trim:0:transparent"),
        ("imgix", "trim=alpha&trim-alpha=40&trim-tol=9", "trim:40:transparent"),
        ("imgix", "trim=colorUnlessAlpha&trim-tol=9", "trim:9"),
        ("cloudinary", "e_trim:20:transparent", "trim:51:transparent"),
        ("cloudinary", "e_contrast:level_20;type_linear", "contrast:-80"),
        ("cloudinary", "e_contrast:level_150;type_linear", "contrast:50"),
        ("cloudinary", "e_contrast:level_20;type_sigmoidal", "contrast:20"),
        ("cloudinary", "e_contrast;type_linear", ""),
        ("thumbor", "filters:noise(0,42)", ""),
    ],
)
def test_valid_option_is_applied(dialect, options, expected):
    assert steps(dialect, options, unsigned=["all"]) == expected
    assert ignored_names(request(dialect, options, unsigned=["all"]).options) == []


@pytest.mark.parametrize(
    ("dialect", "options", "name"),
    [
        ("thumbor", "filters:noise(20,42)", "noise"),
        ("thumbor", "filters:autojpg()", "autojpg"),
        ("thumbor", "filters:extract_focal()", "extract_focal"),
        ("thumbor", "filters:max_age(60)", "max_age"),
        ("imgix", "ch=width", "ch"),
        ("imgix", "interval=2", "interval"),
        ("imgix", "iptc=allow", "iptc"),
        ("imgix", "fill-gradient-type=radial", "fill-gradient-type"),
        ("imgix", "video-clip-start=2", "video-clip-start"),
        # These are on unless the URL turns them off.
        ("imgix", "pdf-annotation=false", "pdf-annotation"),
        ("imgix", "jpg-progressive=0", "jpg-progressive"),
        ("cloudinary", "q_70:444", "q"),
        ("cloudinary", "q_auto:good:sensitive", "q"),
        ("cloudinary", "c_fill,w_40,h_40,g_auto:cat_avoid", "g"),
        ("cloudinary", "l_text:Arial_20_italic:Hello", "l_text"),
        ("cloudinary", "l_text:Arial_20:Hello,c_fit,w_90,h_30", "l_text"),
    ],
)
def test_ignored_option_is_named(dialect, options, name):
    assert ignored_names(request(dialect, options, unsigned=["all"]).options) == [name]


def test_visitors_text_is_never_named():
    assert ignored_names(request("imgix", "video-hello=1&fill-gen-hello=1").options) == []


@pytest.mark.parametrize(
    ("dialect", "options", "name"),
    [
        ("imgix", "rot=45", "rot other than a right angle"),
        ("imgix", "fm=hls", "fm=hls"),
        ("imgix", "bg=imgixblue", "bg=imgixblue"),
        ("imgix", "trim=auto&trim-pad=-5", "trim-pad below 0"),
        ("imgix", "mark=a.png&mark-fit=crop", "mark-fit=crop"),
        ("imgix", "mark=a.png&mark-w=8192", "mark-w above 4096"),
        ("thumbor", "filters:watermark(a.png,0,0,0,150)", "a watermark's size outside 0 to 100 percent"),
        ("thumbor", "filters:watermark(a.png,0,0,0,none,-5)", "a watermark's size outside 0 to 100 percent"),
        ("cloudinary", "a_40", "a other than a right angle"),
        ("cloudinary", "a_auto_left", "a_auto_left"),
        ("cloudinary", "c_fill_pad,w_90,h_90", "c_fill_pad"),
        ("cloudinary", "c_fill,w_90,h_90,g_dog", "g_dog"),
        ("cloudinary", "e_blur_region,g_ocr_text", "g_ocr_text"),
        ("cloudinary", "l_logo,g_face", "g_face"),
        ("cloudinary", "b_antiquewhite1", "b_antiquewhite1"),
        ("cloudinary", "f_mp4", "f_mp4"),
        ("cloudinary", "f_pdf", "f_pdf"),
        ("cloudinary", "q_jpegmini:1", "q_jpegmini"),
        ("cloudinary", "pg_4-7;9", "pg other than one page"),
        ("cloudinary", "pg_name:sample", "pg other than one page"),
        ("cloudinary", "l_text:my_style:Hello", "l_text without a font and a size"),
        ("cloudinary", "l_text:Arial_20:$(name)", "a variable in l_text"),
        ("cloudinary", "w_iw_div_2", "an expression in w"),
        ("cloudinary", "w_100_add_5", "an expression in w"),
        ("cloudinary", "h_ih", "an expression in h"),
        ("cloudinary", "w_90,ar_iar", "an expression in ar"),
        ("cloudinary", "a_$angle", "an expression in a"),
        ("cloudinary", "b_$colour", "an expression in b"),
        ("cloudinary", "e_blur:$strength", "an expression in e_blur"),
        ("cloudinary", "l_$logo", "an expression in l"),
    ],
)
def test_missing_feature_is_refused_as_such(dialect, options, name):
    with pytest.raises(UnsupportedOptions) as refused:
        request(dialect, options, unsigned=["all"])

    assert refused.value.names == (name,)


@pytest.mark.parametrize(
    ("dialect", "options"),
    [
        ("imgix", "trim=sideways"),
        ("imgix", "mark=a.png&mark-fit=sideways"),
        ("thumbor", "filters:noise(20,x)"),
        ("cloudinary", "e_contrast:level_201;type_linear"),
        ("cloudinary", "e_contrast:level_20;type_other"),
        ("cloudinary", "w_wide"),
        ("cloudinary", "a_sideways"),
        ("cloudinary", "b_rgb:12345"),
    ],
)
def test_wrong_value_is_not_called_a_missing_feature(dialect, options):
    with pytest.raises(InvalidParameter) as refused:
        request(dialect, options, unsigned=["all"])

    assert not isinstance(refused.value, UnsupportedOptions)


def test_corner_radius_rounds_only_with_its_mask():
    assert steps("imgix", "mask=corners&corner-radius=7") == "corners:7"
    assert steps("imgix", "corner-radius=7", defaults="mask=corners") == "corners:7"
    assert steps("imgix", "corner-radius=7") == ""


def test_corner_radius_without_its_mask_is_explained():
    reasons = ignored_reasons(request("imgix", "corner-radius=7").options, fit="")

    assert reasons == ["Ignored `corner-radius`: it needs `mask=corners`."]
