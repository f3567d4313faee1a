"""The main program of the fixture's image: an unpatched Patroni, configured as Spilo does it (spec instance 1).

With an argument, it is one of Patroni's scripts. It imports nothing of pgherd.
"""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).parent
SELF = f"{sys.executable} {__file__}"
VARIABLES = os.environ
DATA = Path("/home/postgres/pgdata/pgroot/data")
OWN, SOURCE = "/run/etc/wal-e.d/env", "/run/etc/wal-e.d/env-clone"
RULES = [
    "local all all trust",
    "local replication all trust",
    "hostssl replication standby all md5",
    "hostnossl all all all reject",
    "hostssl all all all md5",
]
SHARED = {"wal_level": "hot_standby", "archive_mode": "on", "archive_timeout": "1800s", "wal_log_hints": "on"}
LOCAL = {
    "shared_preload_libraries": "pg_stat_statements",
    "archive_command": f'envdir "{OWN}" wal-g wal-push "%p"',
    "unix_socket_directories": "/run/postgresql",
    "logging_collector": "on",
    "log_destination": "csvlog",
    "log_directory": "../pg_log",
    "log_filename": "postgresql-%u.log",
    "ssl": "on",
    "ssl_cert_file": "/run/certs/server.crt",
    "ssl_key_file": "/run/certs/server.key",
}


def run(*command):
    return subprocess.check_output(command, text=True)


def write_archive(folder, kind=""):
    bucket, scope, uid = (VARIABLES.get(kind + name) for name in ("WAL_S3_BUCKET", "SCOPE", "WAL_BUCKET_SCOPE_SUFFIX"))
    versions = VARIABLES.get(f"{kind}WALE_S3_PREFIX") or f"s3://{bucket}/spilo/{scope}{uid}/wal"
    prefix = f"{versions}/{VARIABLES['PGVERSION']}"
    store = {name.removeprefix(kind): value for name, value in VARIABLES.items() if name.startswith(f"{kind}AWS_")}
    Path(folder).mkdir(parents=True, exist_ok=True)
    for name, value in {**store, "WALE_S3_PREFIX": prefix, "WALG_S3_PREFIX": prefix}.items():
        Path(folder, name).write_text(value)


def bootstrap():
    dcs = json.loads(VARIABLES["SPILO_CONFIGURATION"])["bootstrap"]["dcs"]
    parameters = SHARED | dcs.get("postgresql", {}).get("parameters", {})
    dcs["postgresql"] = {"use_pg_rewind": True, "use_slots": True, "parameters": parameters}
    if "CLONE_TARGET_TIME" not in VARIABLES:
        initdb = [{"encoding": "UTF8"}, {"locale": "en_US.utf-8"}, "data-checksums"]
        return {"dcs": dcs, "initdb": initdb, "post_init": f"{SELF} set-up"}
    write_archive(SOURCE, "CLONE_")
    recovery = {
        "restore_command": f'envdir {SOURCE} wal-g wal-fetch "%f" "%p"',
        "recovery_target_time": VARIABLES["CLONE_TARGET_TIME"].replace("Z", "+00"),
        "recovery_target_action": "promote",
    }
    fetch = f"envdir {SOURCE} wal-g backup-fetch {DATA} LATEST"
    return {"dcs": dcs, "method": "clone", "clone": {"command": fetch, "no_params": True, "recovery_conf": recovery}}


def configuration():
    address = VARIABLES["POD_IP"]
    logins = {
        role: {"username": VARIABLES[f"PGUSER_{name}"], "password": VARIABLES[f"PGPASSWORD_{name}"]}
        for role, name in (("superuser", "SUPERUSER"), ("replication", "STANDBY"))
    }
    return {
        "scope": VARIABLES["SCOPE"],
        "name": VARIABLES["HOSTNAME"],
        "restapi": {"listen": ":8008", "connect_address": f"{address}:8008"},
        "kubernetes": {
            "namespace": VARIABLES["POD_NAMESPACE"],
            "labels": json.loads(VARIABLES["KUBERNETES_LABELS"]),
            "scope_label": VARIABLES["KUBERNETES_SCOPE_LABEL"],
            "role_label": VARIABLES["KUBERNETES_ROLE_LABEL"],
            "leader_label_value": "master",
            "standby_leader_label_value": "master",
            "use_endpoints": "KUBERNETES_USE_CONFIGMAPS" not in VARIABLES,
            "pod_ip": address,
            "ports": [{"name": "postgresql", "port": 5432}],
        },
        "bootstrap": bootstrap(),
        "postgresql": {
            "listen": "*:5432",
            "connect_address": f"{address}:5432",
            "data_dir": str(DATA),
            "bin_dir": f"/usr/lib/postgresql/{VARIABLES['PGVERSION']}/bin",
            "pgpass": "/run/postgresql/pgpass",
            "use_unix_socket": True,
            "use_unix_socket_repl": True,
            "authentication": logins,
            "parameters": LOCAL,
            "pg_hba": RULES,
            "basebackup": {"checkpoint": "fast"},
        },
    }


def set_up():
    psql = ("psql", "-X", "-v", "ON_ERROR_STOP=1")
    run(*psql, "postgres", "-f", HERE / "postgres.sql")
    for database in ("postgres", "template1"):
        run(*psql, database, "-f", HERE / "each_database.sql")
    run(*psql, "postgres", "-c", "CREATE DATABASE shop")


def start():
    folders = (DATA.parent, DATA, DATA.with_name("pg_log"), Path("/run/postgresql"), Path("/run/certs"))
    for folder in folders:
        folder.mkdir(parents=True, exist_ok=True)
    if os.getuid() == 0:
        for folder in folders:
            shutil.chown(folder, "postgres", "postgres")
        os.setgid(103)
        os.setuid(101)
    DATA.chmod(0o700)
    for day in range(8):
        (DATA.with_name("pg_log") / f"postgresql-{day}.csv").touch()
    files = ("-keyout", LOCAL["ssl_key_file"], "-out", LOCAL["ssl_cert_file"])
    run("openssl", "req", "-x509", "-nodes", "-newkey", "rsa:2048", "-subj", "/CN=spilo", *files)
    write_archive(OWN)
    Path("/run/postgres.yml").write_text(json.dumps(configuration()))
    VARIABLES["HOME"] = "/home/postgres"
    os.execv(sys.executable, [sys.executable, "-m", "patroni", "/run/postgres.yml"])


if __name__ == "__main__":
    set_up() if sys.argv[1] == "set-up" else start()
