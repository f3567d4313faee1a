"""The beginnings of PostgreSQL's English texts that have no row value. :mod:`pgdiagnosis.log_texts` withholds the rest.

Each line is one phrase. ``"%s"`` is a quoted name, ``%w`` an unquoted one, ``%d`` a number or a WAL position, and
``{a|b}`` a choice. A final ``…`` says that all that follows is safe too. A phrase must end before the first value.
"""

from __future__ import annotations

import re

_SIGNS = {
    '"%s"': r'"[^"\n]{0,200}"',
    "%w": r'[\w.$"]{1,200}',
    "%d": r"-?[0-9A-F]{1,24}(?:[./][0-9A-F]{1,16})?",
    "%(": r'\([\w ,."\[\]]{0,500}\)',
    "…": r"(?s:.*)",
    "{": "(?:",
    "|": "|",
    "}": ")",
}
_SIGN = re.compile(f"({'|'.join(map(re.escape, _SIGNS))})")


def _phrases(lines: str) -> re.Pattern[str]:
    """Compile the phrases. The first one that fits wins, and so does the first choice."""
    parts = (_SIGN.split(line) for line in lines.strip().splitlines())
    return re.compile("|".join("".join(_SIGNS.get(part) or re.escape(part) for part in line) for line in parts))


MESSAGES = _phrases("""
{replication |}connection {received|authenticated|authorized|ready}: …
disconnection: session time: …
duration: %d ms{  plan:|}
automatic {aggressive |}{vacuum|analyze} {to prevent wraparound |}of table …
skipping {vacuum|analyze} of "%s" --- lock not available
autovacuum: dropping orphan temp table "%s"
temporary file: path "%s", size %d
process %d {still waiting for|acquired|avoided deadlock for|detected deadlock while waiting for} …
{checkpoint|restartpoint} {starting|complete}: …
checkpoints are occurring too frequently …
database system {is|was} …
the database system is …
starting {PostgreSQL|archive recovery|point-in-time recovery|backup recovery}…
listening on {IPv4|IPv6|Unix} …
redirecting log output to logging collector process
ending log output to stderr
entering standby mode
recovery {stopping|ended before|restart point|has paused}…
restored log file "%s" from archive
last completed transaction was at log time …
completed backup recovery with …
{invalid record length|invalid magic number|record with incorrect prev-link|unexpected pageaddr} …
could not locate {a valid|required} checkpoint record…
requested {timeline|recovery stop point} …
{aborting any active transactions|shutting down}
configuration file "%s" contains errors…
{data directory|lock file} "%s" …
no pg_hba.conf entry for …
sorry, too many clients already
redo {starts|done} at …
consistent recovery state reached at %d
{started|restarted} {streaming WAL from primary|WAL streaming} at %d on timeline %d
selected new timeline ID: %d
archive {recovery complete|command failed with exit code %d}
received {promote|smart shutdown|fast shutdown|immediate shutdown} request
received SIGHUP, reloading configuration files
received replication command: %w
parameter "%s" {changed|cannot be changed without restarting the server|cannot be changed now}
invalid value for parameter "%s"
unrecognized configuration parameter "%s"
{server process|client backend} (PID %d) {was terminated by signal|exited with exit code} %d
terminating {connection|walsender process|logical replication worker|autovacuum process|background worker} …
canceling {statement due to|authentication due to|autovacuum task|the wait for synchronous|wait for synchronous}…
could not {receive data from|send data to} client: …
could not accept SSL connection: …
could not {open|read|write|write to|fsync|extend|access|create|remove|rename|stat|load} {file|directory|library} …
could not {fork|resize shared memory segment|map anonymous shared memory|bind|create any|create lock file}…
could not connect to the {publisher|primary server}: …
could not {start WAL streaming|receive data from WAL stream|send data to WAL stream}
could not {serialize access|obtain lock on} …
could not create unique index "%s"
could not determine data type of parameter $%d
SSL error: …
{PAM|LDAP|password|certificate} authentication failed for user "%s"
pam_{authenticate|acct_mgmt} failed: …
unexpected EOF {on client connection|on standby connection|within message length word}…
connection to client lost
{incomplete|invalid length of} startup packet
unsupported frontend protocol …
standby "%s" is now {a synchronous standby with priority %d|a candidate for quorum synchronous standby}
{acquired|released} {physical|logical} replication slot "%s"
{invalidating obsolete replication|starting logical decoding for|can no longer get changes from replication} slot "%s"
logical decoding found {consistent|initial starting|initial consistent} point at %d
exported logical decoding snapshot: …
logical replication {apply|parallel apply|table synchronization} worker for subscription "%s"…
logical replication target relation "%s" …
subscription "%s" has been disabled because of an error
conflict detected on relation "%s": conflict=%w
requested WAL segment %d has already been removed
requested starting point %d …
database "%s" must be vacuumed within %d transactions
database "%s" has a collation version mismatch
database is not accepting commands …
database locale is incompatible with operating system
could not {create locale|open collator for locale} "%s"
collation "%s" has {version mismatch|no actual version}
{oldest xmin|oldest multixact|cutoff for removing and freezing tuples} is far in the past
page verification failed, calculated checksum %d but expected %d
invalid page in block %d of relation …
{missing|unexpected} chunk number %d …
cache lookup failed for %w %d
tuple concurrently {updated|deleted}
invalid memory alloc request size %d
stack depth limit exceeded
out of {shared |}memory
deadlock detected
index row {size %d exceeds|requires %d bytes}…
there is {already a|no} transaction in progress
current transaction is aborted, commands ignored until end of transaction block
cached plan must not change result type
bind message supplies %d parameters, but prepared statement "%s" requires %d
duplicate key value violates unique constraint "%s"
conflicting key value violates exclusion constraint "%s"
null value in column "%s" {of relation "%s" |}violates not-null constraint
new row for relation "%s" violates {check constraint "%s"|partition constraint}
{insert or update|update or delete} on table "%s" violates foreign key constraint "%s"{ on table "%s"|}
no partition of relation "%s" found for row
there is no unique or exclusion constraint matching the ON CONFLICT specification
ON CONFLICT DO UPDATE command cannot affect row a second time
more than one row returned by a subquery used as an expression
query returned {no rows|more than one row}
%w "%s" {{of|for} {relation|table} "%s" |}{does not exist|already exists|is not available}
{function|procedure} %w%( does not exist
current user cannot be dropped
could not open extension control file …
permission denied {for %w %w|to create %w|to set parameter "%s"}
must be {owner of %w %w|superuser}
division by zero
{smallint|integer|bigint|timestamp|date|interval} out of range
numeric field overflow
nextval: reached {maximum|minimum} value of sequence "%s"
value too long for type character{ varying|}(%d)
invalid input syntax for {type |}{double precision|%w}{ with time zone|}
invalid input value for enum %w
invalid byte sequence for encoding "%s"
date/time field value out of range
malformed {array|record|range} literal
{extra data after last expected column|missing data for column "%s"}
INSERT has more {expressions than target columns|target columns than expressions}
syntax error{ at end of input| at or near|}
unterminated {quoted string|quoted identifier|dollar-quoted string}
cron job %d {starting|completed|COMMAND completed|connection failed|canceled}
pg_cron scheduler {started|shutting down}
TimescaleDB background worker launcher connected to shared catalogs
%d {records and %d bytes|records|bytes} were not forwarded, and are only in the files in pg_log
AUDIT: {SESSION|OBJECT},%d,%d,%w,
""")

DETAILS = _phrases("""
Key %(
Failing row contains
Partition key of the failing row contains
{P|p}arameters:
Process{es|} holding the lock: …
Role "%s" does not exist.
User "%s" has {no password assigned|an expired password}.
Password does not match for user "%s".
Connection matched {pg_hba.conf|file "%s"} line %d
User {query might have needed to see row versions|was holding|was or might have been using|transaction caused} …
The transaction has already committed locally, but might not have been replicated to the standby.
The postmaster has commanded this server process to roll back …
Failed on request of size %d{ in memory context "%s".|}
Reason code: Canceled on …
Streaming transactions committing after %d, reading WAL from %d.
There {are no running transactions.|is 1 other session using the database.|are %d other sessions using the database.}
The database was created using collation version …
Consistent recovery state has not been yet reached.
A field with precision %d, scale %d must round to an absolute value less than …
""")

HINTS = _phrases("""
See server log for query details.
The transaction might succeed if retried.
Check free disk space.
In a moment you should be able to reconnect to the database and repeat your command.
You might need to increase {"%s"|%w}
No {function|operator|procedure} matches the given name and argument type…
Perhaps you meant to reference the column "%s"{ or the column "%s"|}.
You will need to rewrite or cast the expression.
To avoid {a database shutdown|XID assignment failures|transaction ID assignment failures}, execute a database-wide …
Future log output will {appear in directory|go to log destination} "%s".
""")

INNER_FRAMES = _phrases("""
SQL {statement|expression|function "%s"{ statement %d| during startup| during inlining|}}
COPY %w, line %d{, column %w|}
while {updating|deleting|locking|inserting index|rechecking updated} tuple (%d,%d) in relation "%s"
while {scanning|vacuuming|truncating|cleaning up} {block %d {offset %d |}of |index "%s" of |}relation "%s"
automatic {vacuum|analyze} of table "%s"
writing block %d of relation
parallel worker
processing remote data for replication {origin "%s" during message type "%s"{ for replication target relation "%s"|}|}
slot "%s", output plugin "%s", in the %w callback{, associated LSN %d|}
WAL redo at %d for %w/%w
""")
"""Contexts in which the server has written the message, instead of a user's function."""

OTHER_FRAMES = _phrases("""
PL/pgSQL function %w{%(|} line %d {at {SQL statement|%w}|during}
PL/{Python|Perl|Tcl} function "%s"
{unnamed portal|portal "%s"} {parameter $%d|with parameters}
JSON data, line %d
remote SQL command
""")
