"""Which changes of a listed URL make `import` fetch its file again."""

import pytest

from cli.moving.importing.sources.signed_urls import without_signature


def changes(template):
    first, second = (without_signature("https://" + template.replace("@N", digit)) for digit in "12")
    return first != second


@pytest.mark.parametrize(
    "template",
    [
        "me:secret@N@a.example/a#@N",
        "a.example/a?X-Amz-Credential=@N&X-Amz-Date=@N&X-Amz-Expires=@N&X-Amz-Security-Token=@N&X-Amz-Signature=@N",
        "a.example/a?X-Goog-Date=@N&X-Goog-Signature=@N",
        "a.example/a?AWSAccessKeyId=@N&Expires=@N&Signature=@N",
        "a.example/a?Policy=@N&Signature=@N&Key-Pair-Id=K",
        "a.example/a?sv=2022-11-02&st=@N&se=@N&sr=b&sp=r&skt=@N&ske=@N&sig=@N",
        "a.example/image/upload/s--Ai4Znfl@N--/v1/a?__cld_token__=@N",
        "a.example/a.jpg?expires=@N&signature=@N",
        "a.example/a.jpg?token=eyJa.eyJ@N.@N",
    ],
)
def test_a_signature_is_no_change(template):
    assert not changes(template)


@pytest.mark.parametrize(
    "template",
    [
        "a@N.example/a.jpg",
        "a.example/image/upload/s--Ai4Znfl3--/v@N/a.jpg",
        "a.example/a.jpg?v=@N&expires=1&signature=1",
        "a.example/a.jpg?versionId=@N&X-Amz-Signature=1",
        "a.example/a.jpg?alt=media&token=@N",
        "a.example/a.jpg?s=@N",
        "a.example/download?token=@N&expires=1",
    ],
)
def test_what_may_name_another_file_is_a_change(template):
    assert changes(template)
