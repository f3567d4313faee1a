"""The objects that pgherd, Spilo and Heroku put into the databases of their users.

They are known by name and not by schema, because an application may have its own ``user_management``.
"""

from __future__ import annotations

import re

SCHEMAS = ("metric_helpers", "user_management", "pooler", "zmon_utils")
EXTENSIONS = ("pg_stat_statements", "pg_stat_kcache", "set_user", "pg_mon", "pg_auth_mon")
WORK_SCHEMAS = r"pgherd_(upgrade|rehearsal|transfer_[a-z0-9_]+|load_[0-9a-f]+)"
"""Pattern of the schemas that exist during an operation. Python, PostgreSQL and pg_dump read it alike."""
LOG_TABLES = r"(postgres_log|postgres_log_[0-7][0-9_]{0,3}|failed_authentication_[0-7][0-9_]{0,3})"
"""Pattern of the relations over the server's log, in the schema ``public`` of the database ``postgres``."""
_OF_SPILO = (
    r"zmon_utils\.(get_database_cluster_(system_)?information|(get_)?(last_status_active_cronjobs|replay_lag)"
    r"|system_information)"
)
HELPERS = (
    r"metric_helpers\.(get_(table|btree)_bloat_approx|(get_)?nearly_exhausted_sequences|(table|index)_bloat"
    r"|pg_stat_statements)"
    r"|user_management\.(random_password|refuse_privileged|create_application_user(_or_change_password)?"
    r"|(create|drop)_(user|role)|revoke_admin|terminate_backend)"
    rf"|\w+\.user_lookup|{_OF_SPILO}"
)
"""Pattern of the qualified names of the helper functions, views and types."""

_ARGUMENTS = (
    r"\((OUT |showtext |threshold |i_username text, OUT uname|(length|pid) integer\)|\w+name text(\)|, password))"
)
_ABOUT = r"(CREATE( OR REPLACE)?|ALTER|COMMENT ON|(GRANT|REVOKE) [A-Z, ]+ ON)"
_STATEMENT = re.compile(
    rf"{_ABOUT} (FUNCTION ({HELPERS}){_ARGUMENTS}"
    r"|FUNCTION user_management\.drop_role\((text|rolename name)\)"
    rf"|(VIEW|TABLE) (?=metric_helpers\.)({HELPERS})\s"
    rf"|(SCHEMA|FUNCTION|TABLE( ONLY)?|SEQUENCE) (_heroku|{WORK_SCHEMAS})\b"
    rf"|(FUNCTION|VIEW|TABLE|TYPE) {_OF_SPILO}\b"
    r"|SERVER pglog\b)"
    rf"|COPY {WORK_SCHEMAS}\."
    rf"|CREATE (EVENT )?TRIGGER .* EXECUTE \w+ (_heroku|{WORK_SCHEMAS})\.",
    re.DOTALL,
)
_OF_LOG_TABLE = re.compile(rf"({_ABOUT} (VIEW|(FOREIGN )?TABLE( ONLY)?)|COPY) public\.{LOG_TABLES}\s")


def is_about_one(statement: str, *, with_log_tables: bool) -> bool:
    """True if this statement of pg_dump creates or changes one of the objects.

    An application may have its own ``postgres_log``, so those names count only in a dump with the server ``pglog``.
    """
    start = statement[:1000].replace('"', "")
    return bool(_STATEMENT.match(start) or (with_log_tables and _OF_LOG_TABLE.match(start)))
