"""``make test-migration``: a cluster of the Zalando operator 1.15.1 goes through ``docs/zalando/migrate.md`` and back.

The cluster has the recorded objects of that release, Endpoints as Patroni's store, and two writing clients. The chart,
Spilo and the pooler's image are imitations, and no Zalando operator runs. The argument ``helm@3`` selects Helm 3.
"""

from __future__ import annotations

import json
import re
import sys
import time
from collections import Counter
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import yaml

from pgherd.cli.helm_values.values import SECTIONS
from pgherd.facts.objects.differences import differences
from pgherd.facts.records.template_check import record_in
from tests.pgherd.api.scripts import program
from tests.support.host.schedules import in_half_a_day
from tests.support.kube.api_client import Api, eventually
from tests.support.platform import zalando_chart
from tests.support.platform.clusters import Cluster, Writer
from tests.support.platform.kubernetes_platform import image
from tests.support.platform.migration_guide import Guide, block
from tests.support.platform.production_site import ROOT, STATE, Relay, inside, kubernetes, new_kubernetes, run, say
from tests.support.platform.running_releases import localize, start
from tests.support.platform.zalando_fleet import spilo_image
from tests.support.platform.zalando_releases import MANAGER, RECORDED, Installation, installation
from tests.support.stores.object_stores import BUCKET, S3_KEYS, Servers

OPERATORS, TEAM = "db", "rich"
OLD_POOLER = "localhost/acid/pgbouncer:master-32"
CONFIGURATION = f"/apis/acid.zalan.do/v1/namespaces/{OPERATORS}/operatorconfigurations/{zalando_chart.NAME}"
ROLLOUT_SECONDS = 600
CHECK_OF_SPILO = "the image has no check program, so only the names of its files were compared with the data"
HASHES = "SELECT json_object_agg(rolname, rolpassword) FROM pg_authid WHERE rolpassword IS NOT NULL"
LOOKUP = """
CREATE OR REPLACE FUNCTION pooler.user_lookup(i_username text, OUT uname text, OUT phash text) LANGUAGE plpgsql
SECURITY DEFINER AS 'BEGIN SELECT usename, passwd INTO uname, phash FROM pg_shadow WHERE usename = $1; END';
GRANT USAGE ON SCHEMA pooler TO pooler
"""
BEGAN = time.monotonic()


@dataclass
class Migration:
    guide: Guide
    cluster: Cluster
    writers: dict[str, Writer]
    failures: list[str] = field(default_factory=list)

    def expect(self, what: str, actual: object, expected: object = True) -> None:
        """Record a wrong result and continue, because a run takes many minutes."""
        if actual != expected:
            self.failures.append(what)
            say(f"FAILED: {what}\n  actual: {actual}\n  expected: {expected}")

    def run(self, script: str) -> str:
        printed = self.guide.run(script)
        say(f"[{time.monotonic() - BEGAN:.0f} s] $ {script.strip()}\n{printed}")
        return printed

    def follow(self, text: str) -> str:
        return self.run(block(text))

    def pods(self) -> dict[str, str]:
        """Return UID → image for the pods of members and poolers."""
        pods = (pod for name, pod in self.cluster.children("pods").items() if re.search(r"-(\d+|pooler-.+)$", name))
        return {pod["metadata"]["uid"]: pod["spec"]["containers"][0]["image"] for pod in pods}

    def wait(self, *images: str, unchecked: str = "") -> None:
        """Wait until the manifest is rolled out, and fail for a lost row or a condition that reports a problem.

        ``unchecked`` is what the check of the new image cannot do.
        """
        skipped: set[str] = set()

        def is_rolled_out() -> bool:
            resource = self.cluster.resource
            skipped.add(record_in(resource["metadata"].get("annotations", {})).unchecked)
            is_current = resource["status"].get("rolledOutGeneration") == resource["metadata"]["generation"]
            return is_current and self.cluster.settled() and set(self.pods().values()) == set(images)

        eventually(is_rolled_out, f"the manifest is rolled out with {images}", ROLLOUT_SECONDS)
        self.cluster.wait_settled(members=2)
        self.check_clients()
        verdict = self.cluster.condition("ConfigurationValid")
        say(f"ConfigurationValid: {verdict['message']}")
        self.expect("the configuration is valid", verdict["status"], "True")
        self.expect("no part of a check was skipped", skipped | {""}, {"", unchecked})

    def check_clients(self) -> None:
        for name, writer in self.writers.items():
            writer.progress()
            errors = Counter(error.splitlines()[0].rpartition(": ")[2] for error in writer.errors)
            say(f"{name}: {len(writer.acknowledged)} acknowledged rows, {errors.total()} errors {dict(errors)}")
            assert not writer.lost()

    def what_runs(self) -> tuple[Any, ...]:
        """Return what a change of the operator must leave as it is."""
        service = self.cluster.api.get(f"{self.cluster.core}/services/{self.cluster.name}")
        annotations = service["metadata"]["annotations"]
        foreign = {key: value for key, value in annotations.items() if not key.startswith("pgherd.io/")}
        errors = [len(writer.errors) for writer in self.writers.values()]
        return self.pods(), self.cluster.ask(HASHES), foreign, service["spec"], errors

    def our_annotations(self) -> set[str]:
        """Return pgherd's annotations on the workloads, their templates and the Services."""
        kinds = (("statefulsets", "apps/v1"), ("deployments", "apps/v1"), ("cronjobs", "batch/v1"), ("services", "v1"))
        children = [child for kind in kinds for child in self.cluster.children(*kind).values()]
        carriers = [*children, *(child["spec"]["template"] for child in children if "template" in child["spec"])]
        keys = {key for carrier in carriers for key in carrier["metadata"].get("annotations", ())}
        return {key for key in keys if key.startswith("pgherd.io/")}

    def replace_the_operator(self) -> None:
        """Steps 1 to 4."""
        before = self.what_runs()
        self.follow("--replicas=0")
        self.expect("the options stay", "no option differs" in self.follow("pgherd helm-values"))
        self.expect("the preview is harmless", "clients notice nothing" in self.follow("pgherd plan -A"))
        self.follow("pgherd crd")
        self.follow("upgrade postgres-operator")
        self.wait(spilo_image(), OLD_POOLER)
        self.expect("the adoption is complete", "nothing to do" in self.follow("# no steps"))
        self.expect("the adoption changes nothing that runs", self.what_runs(), before)

    def change_the_images(self) -> None:
        """Steps 5 and 6."""
        self.follow("connectionPooler.dockerImage=")
        self.wait(spilo_image(), image("pooler"))
        change, status, backup = block(" dockerImage=").splitlines()
        self.run(backup)
        self.run(change)
        self.wait(image("postgres"), image("pooler"))
        self.run("pgherd history acid-main -n TEAM")
        self.run(f"{status}\n{backup}")

    def apply_the_advice(self) -> list[str]:
        """Step 7. Return the fields that it has set."""
        commands = re.findall(r"recommended: .*\s+fix +(pgherd set .+)", self.follow("pgherd advise"))
        assert any("enableServerCertificate=true" in command for command in commands)
        for command in commands:
            self.run(command if " -n " in command else f"{command} -n TEAM")
            self.wait(image("postgres"), image("pooler"))
        self.expect("no advice is left", "recommended:" not in self.follow("pgherd advise"))
        return re.findall(r" ([\w.]+)=", " ".join(commands))

    def undo(self, fields: list[str]) -> None:
        """Return to the settings and images of the Zalando operator."""
        removals = " ".join(f"{path}-" for path in (*fields, "connectionPooler.dockerImage"))
        self.run(f"pgherd set acid-main -n TEAM {removals}")
        self.wait(image("postgres"), OLD_POOLER)
        self.run("pgherd set acid-main -n TEAM dockerImage-")
        self.wait(spilo_image(), OLD_POOLER, unchecked=CHECK_OF_SPILO)

    def return_to_zalando(self, made: Installation) -> None:
        before = self.what_runs()
        for text in ("--replicas=0", "--subresource=status", "ignored_annotations", "rollback postgres-operator"):
            self.follow(text)
        configuration = self.cluster.api.get(CONFIGURATION)["configuration"]
        ignored = configuration["kubernetes"].pop("ignored_annotations")
        self.expect("each annotation is ignored", self.our_annotations() - set(ignored), set())
        self.expect("the configuration is that of before", configuration, made.configuration)
        resource = self.cluster.resource
        self.expect("the status is that of 1.x", resource["status"], {"PostgresClusterStatus": "Running"})
        self.expect("no finalizer is left", resource["metadata"].get("finalizers"), None)
        manifest = {**made.manifest, "metadata": {"name": made.name, "namespace": TEAM}}
        (self.guide.folder / "cluster.yaml").write_text(yaml.safe_dump(manifest))
        self.run("kubectl apply --server-side -f cluster.yaml")
        self.check_clients()
        self.expect("the return changes nothing that runs", self.what_runs(), before)
        pod = self.cluster.children("statefulsets", "apps/v1")[made.name]["spec"]["template"]["spec"]
        say(f"the pods differ from those of {RECORDED} in: {differences('Pod', made.members, pod)}")

    def lose_the_primary(self) -> None:
        """A new pod must find Patroni's store with the restored role of the pods."""
        pods, primary = self.cluster.uids(), self.cluster.primary()
        self.run(f"kubectl -n TEAM delete pod {primary}")

        def has_joined() -> bool:
            is_new = self.cluster.uids().get(primary, pods[primary]) != pods[primary]
            return is_new and self.cluster.replicates()

        eventually(has_joined, "the new pod has joined")
        self.check_clients()


def load_old_pooler(folder: Path) -> None:
    """The image is pgherd's under another name."""
    run("buildah", "push", "--quiet", image("pooler"), f"docker-archive:{folder}/pooler.tar:{OLD_POOLER}")
    kubernetes("load", folder / "pooler.tar")


def values_of(made: Installation) -> dict[str, Any]:
    """Return the values with which the chart stores this configuration. They name no default."""
    defaults, stored = zalando_chart.chart_defaults(RECORDED), zalando_chart.schema_defaults(RECORDED)
    values: dict[str, Any] = {}
    for group, section in SECTIONS.items():
        options = made.configuration[section] if section else made.configuration
        values[group] = {
            key: value
            for key, value in options.items()
            if (section or key not in SECTIONS.values())
            and value != defaults[group].get(key, stored.get(f"{section}.{key}".lstrip(".")))
        }
    values["podServiceAccount"] = {"name": values["configKubernetes"].pop("pod_service_account_name")}
    return values


def install_zalando(folder: Path, kubeconfig: Path, helm: str, made: Installation) -> Guide:
    chart = zalando_chart.write_chart(folder, RECORDED, {"image": image("operator"), "command": ["sleep", "infinity"]})
    words = {"NAMESPACE": OPERATORS, "TEAM": TEAM, "acid-main": made.name, "OLD_CHART": str(chart), "REVISION": "1"}
    words["registry.example"] = image("operator").partition("/")[0]
    words |= {f"pgherd {command} ": f"pgherd {command} --yes " for command in ("set", "backup")}
    guide = Guide(folder, kubeconfig, program(helm), words)
    (folder / "values.yaml").write_text(json.dumps(values_of(made)))
    guide.run("helm install postgres-operator OLD_CHART -n NAMESPACE --create-namespace -f values.yaml --wait")
    guide.run("kubectl create namespace TEAM")
    return guide


def start_with_pooler(api: Api, made: Installation) -> Cluster:
    """The imitation of Spilo has a lookup function that returns nothing, which the pooler cannot work with."""
    (pooler,) = made.all("Deployment")
    cluster = start(api, replace(made, objects=[one for one in made.objects if one is not pooler]))
    with cluster.connect() as session:
        session.execute(LOOKUP)
    api.call("POST", f"{api.root('apps/v1')}/deployments?fieldManager={MANAGER}", pooler)
    cluster.wait_routed("-pooler")
    return cluster


def migrate(migration: Migration, made: Installation) -> None:
    try:
        migration.replace_the_operator()
        migration.change_the_images()
        migration.undo(migration.apply_the_advice())
        migration.return_to_zalando(made)
        migration.lose_the_primary()
    except Exception:
        say(json.dumps(migration.cluster.resource.get("status"), indent=1))
        migration.run("kubectl get pods -A -L spilo-role; kubectl -n TEAM logs -l cluster-name --tail=30 --prefix || :")
        raise
    assert not migration.failures, migration.failures


def main(helm: str = "helm") -> None:
    home = STATE / "migration"
    with Servers() as servers:
        relay = Relay(servers.variables("s3", "")["AWS_ENDPOINT"])
        with new_kubernetes(home, {ROOT}) as kubeconfig, inside():
            api, folder = Api.of_kubeconfig(kubeconfig, TEAM), home / "reader"
            folder.mkdir()
            load_old_pooler(folder)
            endpoint = relay.listen(urlsplit(api.server).hostname)
            variables = {**S3_KEYS, "AWS_ENDPOINT": endpoint, "BACKUP_SCHEDULE": in_half_a_day()}
            variables |= {"AWS_REGION": "us-east-1", "AWS_EC2_METADATA_DISABLED": "true"}
            made = installation(RECORDED)
            localize(made, TEAM, (spilo_image(), OLD_POOLER, spilo_image()), BUCKET, variables)
            guide = install_zalando(folder, kubeconfig, helm, made)
            assert api.get(CONFIGURATION)["configuration"] == made.configuration
            cluster = start_with_pooler(api, made)
            with Writer(cluster) as direct, Writer(cluster, cluster.service_address("-pooler"), "pooled") as pooled:
                migrate(Migration(guide, cluster, {"direct": direct, "pooled": pooled}), made)
    say("passed; deleting the Kubernetes")
    kubernetes("wipe")


if __name__ == "__main__":
    main(*sys.argv[1:])
