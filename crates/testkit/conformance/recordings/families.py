"""Groups model names that differ only in their version."""

import re
from typing import NamedTuple


class Versioned(NamedTuple):
    family: tuple[str, str]
    version: tuple[int, int]

    @property
    def unlisted_name(self) -> str:
        """A model that was removed on purpose stays off, so it is called by a version that no catalog has."""
        return f"{self.family[0]}{self.version[0]}.99{self.family[1]}"


def versioned(model: str) -> Versioned | None:
    name = re.sub(r"-20\d\d-?\d\d-?\d\d$", "", model.rsplit("/", maxsplit=1)[-1])
    found = re.fullmatch(r"(\D+)(\d\d?)(?:[.-](\d\d?))?(-\D.*|)", name)
    return Versioned((found[1], found[4]), (int(found[2]), int(found[3] or 0))) if found else None
