"""How a database is created: its locale, its extensions, and the SQL that runs once in it."""

from __future__ import annotations

from typing import Annotated, Self

from pydantic import AfterValidator, Field, model_validator

from pgherd.api.base import ApiModel, Schema
from pgherd.api.faults import DECODING, problem
from pgherd.api.manifest.transfer import SecretName
from pgherd.api.types import matching

P_ENCODING, P_LOCALE, P_LANGUAGE_TAG = r"^[A-Z][_A-Z0-9]*$", r"^[-.@_a-zA-Z0-9]+$", r"^[a-zA-Z]+(-[a-zA-Z0-9]+)*$"
Encoding = Annotated[
    str,
    AfterValidator(matching(P_ENCODING, "an encoding as PostgreSQL prints it", "write it like UTF8 or LATIN1")),
    Schema({"pattern": P_ENCODING}),
]
Locale = Annotated[
    str,
    AfterValidator(matching(P_LOCALE, "a locale", "write it like de_DE.UTF-8")),
    Schema({"pattern": P_LOCALE}),
]
LanguageTag = Annotated[
    str,
    AfterValidator(matching(P_LANGUAGE_TAG, "a language tag", "write it like de-DE or und-u-kn")),
    Schema({"pattern": P_LANGUAGE_TAG}),
]


class KeyReference(ApiModel):
    """One key of an object in the cluster's namespace."""

    name: SecretName
    """Name of the object."""
    key: str
    """Key whose value is the script, in UTF-8."""


class InitSql(ApiModel):
    """One script. Give exactly one of the fields."""

    sql: str | None = Field(default=None, repr=False)
    """The statements themselves."""
    config_map_key_ref: KeyReference | None = Field(default=None, alias="configMapKeyRef")
    """A key of a ConfigMap."""
    secret_key_ref: KeyReference | None = Field(default=None, alias="secretKeyRef")
    """A key of a Secret. Its errors show only the line and the kind of error."""

    @model_validator(mode="after")
    def _one_source(self) -> Self:
        if sum(source is not None for source in (self.sql, self.config_map_key_ref, self.secret_key_ref)) != 1:
            raise problem("needs exactly one source", "give sql, configMapKeyRef or secretKeyRef", kind=DECODING)
        return self


class LocaleOptions(ApiModel):
    """The options of a database that cannot change after its creation."""

    encoding: Encoding | None = None
    """Character set, such as `UTF8`. It has to fit the locale."""
    locale: Locale | None = None
    """Locale of the C library, such as `de_DE.UTF-8` or `C`."""
    lc_collate: Locale | None = Field(default=None, alias="lcCollate")
    """Sort order, instead of that of `locale`."""
    lc_ctype: Locale | None = Field(default=None, alias="lcCtype")
    """Character classes, instead of those of `locale`."""
    icu_locale: LanguageTag | None = Field(default=None, alias="icuLocale")
    """Sort with ICU, such as `de-DE`. Needs PostgreSQL 15."""
    builtin_locale: Locale | None = Field(default=None, alias="builtinLocale")
    """Sort with PostgreSQL's own rules, such as `C.UTF-8`. Needs PostgreSQL 17."""

    @model_validator(mode="after")
    def _one_provider(self) -> Self:
        if self.icu_locale and self.builtin_locale:
            raise problem("has two sort orders", "keep one of icuLocale and builtinLocale", kind=DECODING)
        return self


class DatabaseOptions(LocaleOptions):
    """All but `extensions` apply only when the operator creates the database. A later difference is a warning."""

    extensions: list[str] | None = None
    """Extensions to create, with those that they require, also in an existing database. They go into `public` unless
    they have a fixed schema. The operator never updates, moves or drops them.
    """
    init_sql: list[InitSql] | None = Field(default=None, alias="initSql")
    """Scripts that run once, as the owner and in one transaction, after the prepared schemas and extensions exist. The
    database admits only superusers until they have succeeded.
    """
