"""Tries parameters and access rules by starting the program that will load them.

A reload ignores what is invalid, and the next start fails, perhaps weeks later. So a second postmaster starts first, in
a temporary directory with nothing but a copy of the control file. It opens no port and touches no data. A trial has
passed if it fails at a known later point:

* Parameters and libraries are loaded before a CA file or a library that does not exist. These starts end before they
  allocate shared memory, so no value can exhaust the pod's.
* Access rules and TLS settings are loaded before the WAL, which does not exist either. This start gets a few megabytes.

The script needs only a shell and ``openssl``, so it also runs in Spilo. The caller provides :data:`Run`.

Invariant: a value is refused only if a start fails with it, and the same start has passed without it.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from pgjobs.access_rules import without_credentials

LIBRARIES = ("shared_preload_libraries", "session_preload_libraries", "local_preload_libraries")
_OF_MEMORY = ("huge_pages", "io_method")
"""Parameters that the kernel can refuse when the shared memory is created."""
_TRIED = """
backtrace_functions bonjour client_encoding createrole_self_grant datestyle debug_io_direct default_table_access_method
default_text_search_config default_toast_compression dynamic_library_path lc_messages lc_monetary lc_numeric lc_time
log_connections log_destination log_executor_stats log_parser_stats log_planner_stats log_statement_stats log_timezone
max_connections max_stack_depth max_wal_size min_wal_size reserved_connections restrict_nonsystem_relation_kind
search_path ssl_ciphers ssl_dh_params_file ssl_ecdh_curve ssl_groups ssl_max_protocol_version ssl_min_protocol_version
ssl_tls13_ciphers superuser_reserved_connections temp_tablespaces timezone timezone_abbreviations wal_compression
wal_consistency_checking wal_sync_method
"""
TRIED = frozenset((*_TRIED.split(), *LIBRARIES, *_OF_MEMORY))
"""Parameters whose values can pass Patroni's validation and prevent a start. Those of extensions can too."""

# The first word of postmaster.opts is the program that runs. Rules can hold passwords, so they are no arguments.
_SCRIPT = """
data=${1:-$PGHERD_POD_ROOT${PGROOT:-/home/postgres/pgdata/pgroot}/data} program=$2 size=$3
shift 3
set -e
umask 077
[ -n "$program" ] || read -r program _ <"$data/postmaster.opts"
trial=$(mktemp -d "${data%/*}/trial.XXXXXX")
trap 'rm -rf "$trial"' EXIT
cd "$trial"
mkdir global pg_notify
cp "$data/PG_VERSION" .
cp "$data/global/pg_control" global
touch postgresql.conf pg_ident.conf
head -c "$size" >pg_hba.conf
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=trial \\
  -keyout server.key -out server.crt
set -- "$program" -D "$trial" "$@"
if [ "$(id -u)" = 0 ]; then
  chown -R postgres .
  set -- setpriv --reuid postgres --regid postgres --clear-groups "$@"
fi
LC_ALL=C "$@" </dev/null
"""
_BASE = {
    "listen_addresses": "",
    "unix_socket_directories": ".",
    "ssl": "on",
    "shared_buffers": "1MB",
    "huge_pages": "off",
    "min_wal_size": "2GB",  # two of the largest segments
    "max_wal_size": "2GB",
}
_READABLE_LOG = {
    "lc_messages": "C",
    "log_destination": "stderr",
    "log_min_messages": "warning",
    "log_error_verbosity": "default",
}
"""These follow the tried values, which PostgreSQL has checked by then."""
_NO_FILE, _NO_WAL = "end-of-trial", 'required WAL directory "pg_wal" does not exist'
_ANY_RULE = "local all all reject"
_COMPLAINT = re.compile(r"(?:FATAL: +|^postgres: )(.*)(?:\n.*DETAIL: +(.*))?", re.MULTILINE)
_NO_LIBRARY = re.compile(r'could not access file "(?:[^"]*/)?([^"]+)"')
_LEFT_TO_PATRONI = ("unrecognized configuration parameter", "is outside the valid range")
"""Patroni leaves out such a parameter, or corrects its value."""
_BAD_LINE = re.compile(
    r'LOG: +(.*)\n(?:.*(?:HINT|DETAIL): .*\n)*.*CONTEXT: +(?:line .*\n\t)*line (\d+) of .*hba\.conf"'
)

Parameters = Mapping[str, str]
Trial = Callable[[Parameters], Awaitable[str]]
"""Returns why the parameters fail; empty if they work."""


class NotTried(Exception):
    """The trial has no result. The message says why."""


@dataclass(frozen=True)
class Start:
    """One start. A later setting overrides an earlier one of the same name."""

    settings: Sequence[tuple[str, str]] = field(repr=False)
    rules: Sequence[str] = field(default=(), repr=False)

    @property
    def stdin(self) -> bytes:
        return "\n".join((*self.rules, _ANY_RULE, "")).encode()

    def command(self, data: str = "", program: str = "") -> list[str]:
        """Return the command for a data directory and its ``postgres``. The defaults are the pod's running server."""
        settings = (*_BASE.items(), *self.settings, *_READABLE_LOG.items())
        options = (word for name, value in settings for word in ("-c", f"{name}={value}"))
        return ["sh", "-c", _SCRIPT, "trial", data, program, str(len(self.stdin)), *options]


Run = Callable[[Start], Awaitable[str]]
"""Runs the command of a start with its input, and returns the standard error."""


def needs_trial(name: str) -> bool:
    return name.lower() in TRIED or "." in name


async def refused_rules(run: Run, rules: Sequence[str]) -> dict[int, str]:
    """Return the position of each rule that PostgreSQL cannot load, with its complaint. Raises NotTried."""
    log = await run(Start((), rules))
    if _NO_WAL in log:
        return {}
    position_of_line = [position for position, rule in enumerate(rules) for _ in rule.split("\n")]
    refused = {}
    for complaint, line in _BAD_LINE.findall(log):
        position = position_of_line[min(int(line), len(position_of_line)) - 1]
        refused[position] = without_credentials(complaint, rules[position])
    if not refused:
        refused = await _rules_that_fail_alone(run, rules, log)
    return refused


async def _rules_that_fail_alone(run: Run, rules: Sequence[str], log: str) -> dict[int, str]:
    """Find the rules whose file is missing. Before version 16, that complaint has no line number."""
    refused = {
        position: "could not open a file that the rule names"
        for position, rule in enumerate(rules)
        if "@" in rule and "secondary authentication file" in await run(Start((), [rule]))
    }
    if not refused:
        raise NotTried(_complaint(log))
    return refused


async def refused_parameters(run: Run, present: Parameters, changes: Parameters) -> dict[str, str]:
    """Return the ``changes`` that prevent a start, with PostgreSQL's complaints. Raises NotTried."""
    refused = await failing_changes(partial(_failure, run), present, changes)
    return {name: why for name, why in refused.items() if not any(words in why for words in _LEFT_TO_PATRONI)}


async def failing_changes(trial: Trial, present: Parameters, changes: Parameters) -> dict[str, str]:
    """Return the ``changes`` with which the trial fails, and its complaints. Raises NotTried if it always fails.

    A ``present`` value that fails is left out, so that it hides nothing.
    """
    if not await trial({**present, **changes}):
        return {}
    if failure := await trial({}):
        raise NotTried(failure)
    accepted: dict[str, str] = {}
    await _accept(trial, accepted, list(present.items()))
    refused = await _accept(trial, accepted, list(changes.items()))
    if len(refused) < len(changes):  # a value may have needed one that came after it
        refused = await _accept(trial, accepted, [(name, changes[name]) for name in refused])
    return refused


async def _accept(trial: Trial, accepted: dict[str, str], values: Sequence[tuple[str, str]]) -> dict[str, str]:
    """Add the values that work to ``accepted``, by bisection. Return the complaints about the others."""
    failure = await trial(accepted | dict(values)) if values else ""
    if not failure:
        accepted.update(values)
        return {}
    if len(values) == 1:
        return {values[0][0]: failure}
    middle = len(values) // 2
    return await _accept(trial, accepted, values[:middle]) | await _accept(trial, accepted, values[middle:])


async def _failure(run: Run, parameters: Parameters) -> str:
    """Return why a server would not start with the parameters; empty if it would."""
    values = {name.lower(): value for name, value in parameters.items()}
    for start, end in _starts(values):
        if end not in (log := await run(start)):
            return _complaint(log)
    return ""


def _starts(values: Parameters) -> Iterator[tuple[Start, str]]:
    """Yield each start that the values need, with the words of the failure that means success."""
    # Versions differ in whether libraries or TLS come first.
    yield Start([*values.items(), (LIBRARIES[0], ""), ("ssl_ca_file", _NO_FILE)]), _NO_FILE
    if libraries := _libraries(values):
        yield Start([*values.items(), (LIBRARIES[0], f"{libraries},{_NO_FILE}")]), f'"{_NO_FILE}"'
    of_memory = [(name, values[name]) for name in _OF_MEMORY if values.get(name, "off") not in ("off", "try")]
    # From version 19, the CA file is loaded before these.
    of_tls = [(name, value) for name, value in values.items() if name in TRIED and name.startswith("ssl_")]
    if of_memory or of_tls:
        yield Start([*of_memory, *of_tls]), _NO_WAL


def _libraries(values: Parameters) -> str:
    """Libraries of sessions are loaded like the others, because a missing one refuses every login."""
    shared, of_sessions, local = (_names(values.get(name, "")) for name in LIBRARIES)
    plugins = (name if "/" in name else f"$libdir/plugins/{name}" for name in local)
    return ",".join((*shared, *of_sessions, *plugins))


def _names(libraries: str) -> list[str]:
    """Split a list. PostgreSQL would skip a malformed one, and with it the library that ends the trial."""
    return list(filter(None, map(str.strip, libraries.replace('"', "").split(","))))


def _complaint(log: str) -> str:
    if library := _NO_LIBRARY.search(log):
        return f"the image has no library {library[1]} for this version"
    match = _COMPLAINT.search(log)
    sentence = ": ".join(filter(None, match.groups())) if match else log.strip().rpartition("\n")[2]
    return sentence.rstrip(".")[:300] or "the server ended without a message"
