"""The root of all errors."""


class ImageProcessorError(Exception):
    """The root of the tree.

    `detail` tells the caller what is wrong, and what to do about it.

    `code` tells clients' programs an error from others with the same problem type.
    `lacking`: the ability whose lack may have caused it, by its name in common/domain/jobs/abilities.py.
    """

    code: str | None = None

    def __init__(self, detail: str, *, lacking: str | None = None) -> None:
        super().__init__(detail)
        self.detail = detail
        self.lacking = lacking
