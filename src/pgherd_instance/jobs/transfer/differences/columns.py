"""Turns a catalog, as both servers describe it, into a query whose rows are equal if the objects are.

Every column is compared unless this module says why not, so a catalog or column of a future version needs no change.
OIDs are replaced by names. Of an expression, only the presence is compared, because each version prints it in its own
way. :mod:`schema.definitions` proves that it was created from the source's current text.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

from pgjobs.dumps import column_versions

ELSEWHERE = frozenset({
    "pg_authid", "pg_auth_members", "pg_db_role_setting", "pg_database", "pg_shdescription", "pg_shseclabel",
    "pg_parameter_acl", "pg_tablespace", "pg_subscription", "pg_largeobject", "pg_largeobject_metadata",
})  # fmt: skip
"""Catalogs that are compared as properties of roles and databases, through the objects that use them, or as rows."""
DERIVED = frozenset({
    "pg_depend", "pg_shdepend", "pg_init_privs", "pg_statistic", "pg_statistic_ext_data", "pg_subscription_rel",
    "pg_replication_origin", "pg_pltemplate",
})  # fmt: skip
"""Catalogs that each server maintains for itself."""
PHYSICAL = re.compile(
    # Storage and statistics, and summaries of other catalogs.
    r"rel(pages|tuples|all\w+|natts|checks|has(?!oids)\w+|ispopulated|type|toastrelid)|typ(array|default|ndims)"
    r"|att(cacheoff|hasmissing|ndims|len|byval|align)|ind(checkxmin|isready|islive|collation)|stxkind|partdefid"
    # A restore computes them from the order of its statements.
    r"|(att|con)(islocal|inhcount)|con(noinherit|parentid)|tgparentid|adnum"
    # They have another form in each version of PostgreSQL, its libraries or the extension.
    r"|coll(collate|ctype|\w*locale|version|encoding)|ext(config|condition|relocatable)"
)
PHYSICAL_TYPES = ("xid", "pg_lsn", "anyarray", "int2vector", "_int2")
"""The last two hold numbers of columns, which change with each dropped column."""
EXPRESSIONS = {
    "attnum": "row_number() OVER (PARTITION BY attrelid ORDER BY attnum)",
    "attcollation": "(SELECT collname FROM pg_collation WHERE oid = attcollation"
    " AND oid <> (SELECT typcollation FROM pg_type WHERE oid = atttypid))",
    "attoptions": 'md5(ARRAY(SELECT one COLLATE "C" FROM unnest(attoptions) one'  # noqa: S608
    f" WHERE split_part(one, '=', 1) <> '{column_versions.OPTION}' ORDER BY 1)::text)",
    "attstattarget": "nullif(attstattarget, -1)",
    "stxstattarget": "nullif(stxstattarget, -1)",
    "enumsortorder": "row_number() OVER (PARTITION BY enumtypid ORDER BY enumsortorder)",
    "relam": "(SELECT amname FROM pg_am WHERE oid = relam AND amname <> 'heap')",
    "relowner": "CASE WHEN relkind NOT IN ('i', 'I') THEN pg_get_userbyid(relowner) END",
    "extowner": "CASE WHEN extname <> 'plpgsql' THEN pg_get_userbyid(extowner) END",
    "proconfig": """md5(translate(proconfig::text, E' "\\\\', ''))""",
    "objsubid": "NULL",
}
REMOVED = {"relhasoids": "false"}
"""Columns of features that newer versions lack, with the value that they imply."""
CONDITIONS = {
    "pg_attribute": "attnum > 0 AND NOT attisdropped"
    " AND attrelid IN (SELECT oid FROM pg_class WHERE relkind NOT IN ('i', 'I', 'S'))",
    # The comments of large objects are copied with them.
    "pg_description": "classoid <> 'pg_largeobject'::regclass",
}
NOT_NULL_SINCE = 18
PARTS = {"pg_enum": "enumtypid"}
"""Catalogs whose rows have an OID but are no objects, with the column that names their object."""
SUFFIXES = {
    "owner": "pg_authid", "role": "pg_authid", "user": "pg_authid", "namespace": "pg_namespace",
    "tablespace": "pg_tablespace", "relid": "pg_class", "typid": "pg_type", "type": "pg_type", "cfg": "pg_ts_config",
}  # fmt: skip
"""Before version 14, a server does not tell which catalog a column refers to."""
ACL_KINDS = {
    "pg_class": "CASE relkind WHEN 'S' THEN 's' ELSE 'r' END", "pg_proc": "'f'", "pg_type": "'T'",
    "pg_namespace": "'n'", "pg_language": "'l'", "pg_foreign_data_wrapper": "'F'", "pg_foreign_server": "'S'",
}  # fmt: skip
"""The argument of ``acldefault``, which gives the privileges that NULL stands for."""
NAME = "(pg_identify_object('{catalog}'::regclass, nullif({oid}, 0), 0)).identity"
SORTED = "ARRAY(SELECT {element} FROM unnest({array}) one ORDER BY 1)"
ROLE = "CASE WHEN {oid} = 0 THEN 'PUBLIC' ELSE pg_get_userbyid({oid}) END"


@dataclass(frozen=True)
class Catalog:
    """A system catalog, as both servers have it.

    ``types`` are those of the columns that are compared. ``references`` are the catalogs that columns refer to.
    """

    name: str
    has_oid: bool
    types: Mapping[str, str]
    references: Mapping[str, str]

    def reference(self, column: str) -> str:
        if self.types.get(column) == "regproc":
            return "pg_proc"
        guessed = (catalog for suffix, catalog in SUFFIXES.items() if column.endswith(suffix))
        return self.references.get(column) or next(guessed, "") if "oid" in self.types.get(column, "") else ""

    @property
    def has_objects(self) -> bool:
        """True if each row is an object, and not a part of an object in another catalog."""
        return (self.has_oid and self.name not in PARTS) or self.name == "pg_attribute"

    @property
    def address(self) -> tuple[str, str, str] | None:
        """The expressions for the catalog, OID and column number of a row's object; None if they are unknown."""
        if "classoid" in self.types:
            return "classoid", "objoid", "objsubid" if "objsubid" in self.types else "0"
        if self.has_oid and self.name not in PARTS:
            return f"'{self.name}'::regclass::oid", "c.oid", "0"
        column = PARTS.get(self.name) or next(iter(self.types), "")
        if not (catalog := self.reference(column)):
            return None
        return f"'{catalog}'::regclass::oid", f"{column}::oid", "attnum" if self.name == "pg_attribute" else "0"

    @property
    def owner(self) -> str:
        return next((column for column in self.types if column.endswith("owner")), "")

    @property
    def privileges(self) -> str:
        return next((column for column, kind in self.types.items() if kind == "_aclitem"), "")

    def or_default(self, acl: str) -> str:
        """Return the expression for an ACL in which NULL is replaced by the default privileges."""
        kind = ACL_KINDS.get(self.name)
        default = f'acldefault(({kind})::"char", {self.owner})' if kind else "'{}'"
        return f"coalesce({acl}, {default})::text[]"

    def expressions(self) -> dict[str, str]:
        """Return the expression for each column that is compared."""
        found = {column: self._expression(column, kind) for column, kind in self.types.items()}
        return {column: expression for column, expression in found.items() if expression}

    def _expression(self, column: str, kind: str) -> str:
        if column in EXPRESSIONS:
            return EXPRESSIONS[column]
        if PHYSICAL.fullmatch(column) or kind in PHYSICAL_TYPES:
            return ""
        if kind == "regproc":
            return f"{column}::text"  # without the arguments, which differ between versions of a built-in function
        if catalog := self.reference(column):
            template = ROLE if catalog == "pg_authid" else NAME
            if kind in ("oidvector", "_oid"):
                return SORTED.format(element=template.format(catalog=catalog, oid="one"), array=column)
            return template.format(catalog=catalog, oid=f"{column}::oid")
        if kind == "_aclitem":
            return self.or_default(column)
        if kind == "pg_node_tree":
            return f"{column} IS NOT NULL"
        # Texts can be long or secret. The order of options has no meaning.
        if kind == "_text":
            return "md5({}::text)".format(SORTED.format(element='one COLLATE "C"', array=column))
        if kind in ("text", "bytea") and column not in ("extversion", "provider"):
            return f"md5({column})"
        return "" if "oid" in kind else column

    def is_opaque(self, column: str) -> bool:
        """True if the compared value means nothing to a user."""
        return self.expressions()[column].startswith(("md5", "row_number")) or self.types[column] == "pg_node_tree"

    def condition(self, oldest: int) -> str:
        """Return the rows to compare if one server has the version ``oldest``."""
        if self.name == "pg_constraint" and oldest < NOT_NULL_SINCE:
            return "contype <> 'n'"  # older versions have only pg_attribute.attnotnull
        return CONDITIONS.get(self.name, "true")
