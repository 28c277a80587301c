"""Checks what Helm renders, without an API server. Start it with `run render`."""

import os
import re
import subprocess
import tempfile
import unittest
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

import yaml

from harness.ports import reserved_port
from tools import BIN, CHART, PLAINTEXT, ROOT, CommandError, Json, eventually, render, run, settings

EVERYTHING = (
    *("cluster", "secure", "workers", "cluster.tls.secretName=peers", "backup.enabled=true", "offsite"),
    *("restore.enabled=true", "restore.offsite=latest"),
    *("workers.mail.autoscaling.enabled=true", "metrics.podMonitor.enabled=true", "sqs.enabled=true"),
)
OWN_ETCD = ("cluster.etcd.endpoints={a:2379,b:2379}", "cluster.etcd.user=ann", "cluster.etcd.passwordSecretName=etcd")


def pod_templates(objects: dict[str, Json]) -> dict[str, Json]:
    specs = {name: one.get("spec", {}).get("jobTemplate", one).get("spec", {}) for name, one in objects.items()}
    return {name: spec["template"] for name, spec in specs.items() if "template" in spec}


def leaves(tree: Json, prefix: str = "") -> Iterator[str]:
    for key, value in tree.items():
        yield from leaves(value, f"{prefix}{key}.") if value and isinstance(value, dict) else [prefix + key]


def prepare(
    objects: dict[str, Json], workload: str, directory: Path, read_secret: Callable[[str, str], str]
) -> tuple[list[str], list[str]]:
    """Writes the files of the container's volume. Returns an `env` command with its variables, and its own command."""
    pod = pod_templates(objects)[workload]["spec"]
    container = pod["containers"][0]
    files: dict[str, str] = {}
    for volume in pod.get("volumes", []):
        for source in volume.get("projected", {}).get("sources", []):
            if secret := source.get("secret"):
                files |= {item["path"]: read_secret(secret["name"], item["key"]) for item in secret["items"]}
            elif "configMap" in source:
                files |= objects[f"ConfigMap/{source['configMap']['name']}"]["data"]

    def relocate(text: str) -> str:
        return text.replace("/etc/penstock", str(directory)).replace("$(POD_NAME)", "penstock-0")

    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(relocate(text))
    variables = [relocate(f"{one['name']}={one['value']}") for one in container["env"] if "value" in one]
    return ["env", "-i", f"PATH={BIN}:/usr/bin", *variables], list(map(relocate, container["command"]))


def check_config(objects: dict[str, Json], workload: str, flag: str = "--check-config") -> str:
    """Runs the container's command and environment, with only the files that its volume provides."""
    with tempfile.TemporaryDirectory() as temporary:
        directory = Path(temporary)
        run(BIN / "penstock", "tls", "init", directory)
        pems = {"ca.crt": "ca.pem", "tls.crt": "broker.pem", "tls.key": "broker.key"}
        secret = {key: (directory / file).read_text() for key, file in pems.items()}
        secret |= {"access.yaml": "rules: [{who: [a], queues: [b], rights: [all]}]", "token": "x", "password": "x"}
        secret["sqs.key"] = "x" * 32
        environment, command = prepare(objects, workload, directory, lambda _, key: secret[key])
        return run(*environment, *command, flag)


class Traps(unittest.TestCase):
    """Mistakes of other projects' charts."""

    objects: dict[str, Json]

    @classmethod
    def setUpClass(cls) -> None:
        cls.objects = render(*EVERYTHING)

    def stateful_sets(self) -> list[Json]:
        sets = [self.objects[f"StatefulSet/{name}"] for name in ("penstock", "penstock-etcd")]
        return [one["spec"] for one in [*sets, render()["StatefulSet/penstock"]]]

    def test_members_start_in_parallel_and_resolve_before_they_are_ready(self) -> None:
        for spec in self.stateful_sets():
            self.assertEqual(spec["podManagementPolicy"], "Parallel")
            self.assertTrue(self.objects[f"Service/{spec['serviceName']}"]["spec"]["publishNotReadyAddresses"])

    def test_the_sqs_port_is_configured_and_reachable_only_when_enabled(self) -> None:
        default = render()
        for kind in ("ConfigMap", "StatefulSet", "Service", "NetworkPolicy"):
            self.assertRegex(str(self.objects[f"{kind}/penstock"]), r"\b9324\b")
            self.assertNotRegex(str(default[f"{kind}/penstock"]), r"\b9324\b")
        for kind in ("ConfigMap", "StatefulSet"):
            self.assertIn("access/sqs.key", str(self.objects[f"{kind}/penstock"]))

    def test_followers_become_ready(self) -> None:
        [broker] = pod_templates(self.objects)["StatefulSet/penstock"]["spec"]["containers"]
        self.assertEqual(broker["readinessProbe"]["httpGet"]["path"], "/servingz")

    def test_bootstrap_is_not_a_hook(self) -> None:
        objects = render("cluster")
        self.assertRegex(" ".join(objects), "Job/penstock-bootstrap-")
        self.assertNotIn("helm.sh/hook", str(objects))

    def test_claim_templates_have_no_labels(self) -> None:
        for spec in self.stateful_sets():
            self.assertEqual([claim["metadata"] for claim in spec["volumeClaimTemplates"]], [{"name": "data"}])

    def test_persistence_is_on_and_no_feature_changes_an_immutable_field(self) -> None:
        everything, _, default = self.stateful_sets()
        for field in ("volumeClaimTemplates", "selector", "serviceName"):
            self.assertEqual(default[field], everything[field])

    def test_no_secret_is_generated(self) -> None:
        self.assertNotIn("Secret", {one["kind"] for one in self.objects.values()})
        self.assertEqual(render(*EVERYTHING), self.objects)

    def test_etcd_is_upstreams_or_the_users(self) -> None:
        self.assertNotIn("dependencies", yaml.safe_load((CHART / "Chart.yaml").read_text()))
        [etcd] = pod_templates(self.objects)["StatefulSet/penstock-etcd"]["spec"]["containers"]
        self.assertRegex(etcd["image"], r"^gcr.io/etcd-development/etcd:v3\.\d+\.\d+$")
        self.assertIn("--auto-compaction-retention=5m", etcd["command"])
        self.assertNotIn("penstock-etcd", str(render("cluster", *OWN_ETCD)))

    def test_the_programs_accept_the_rendered_configuration(self) -> None:
        for items in (("workers",), EVERYTHING, ("workers", "cluster", "listenHost=[::]", *OWN_ETCD)):
            objects = render(*items)
            check_config(objects, "StatefulSet/penstock")
            check_config(objects, "Deployment/penstock-worker-mail")
        with self.assertRaisesRegex(CommandError, "limits.memory"):
            check_config(render("broker.config.limits.memory=plenty"), "StatefulSet/penstock")

    def test_no_pod_has_service_variables_or_rewrites_file_modes(self) -> None:
        templates = pod_templates(self.objects)
        self.assertEqual(len(templates), 8)
        for template in templates.values():
            self.assertIs(template["spec"]["enableServiceLinks"], False)
            self.assertEqual(template["spec"]["securityContext"]["fsGroupChangePolicy"], "OnRootMismatch")

    def test_the_grace_period_exceeds_the_drain(self) -> None:
        self.assertIn("drain_grace: 300s", self.objects["ConfigMap/penstock-worker-mail"]["data"]["worker.yaml"])
        pod = pod_templates(self.objects)["Deployment/penstock-worker-mail"]["spec"]
        self.assertEqual(pod["terminationGracePeriodSeconds"], 315)

    def test_a_restore_activates_its_directory(self) -> None:
        def restore_pod(option: str) -> Json:
            templates = pod_templates(render(*EVERYTHING, "backup.offsite.enabled=false", f"restore.{option}=true"))
            return next(dict(pod["spec"]) for name, pod in templates.items() if "-restore-" in name)

        command = restore_pod("newInstallation")["initContainers"][-1]["command"]
        self.assertLessEqual({"--activate", "--new-installation"}, set(command))
        existing = restore_pod("existing")
        self.assertNotIn("initContainers", existing)
        self.assertIn("--activate", existing["containers"][0]["command"])

    def test_large_numbers_are_not_in_scientific_notation(self) -> None:
        values: Json = {"broker": {"config": {"limits": {"lanes": 21600000}}}, "restore": {"until": 123456789}}
        values |= {"workers": {"mail": {"drainSeconds": 2000000, "config": {"prefetch": 3000000}}}}
        objects = render(*EVERYTHING, values=values)
        self.assertNotRegex(str(objects), r"\de\+\d")
        self.assertIn("--until=123456789", str(objects))
        check_config(objects, "StatefulSet/penstock")


class Values(unittest.TestCase):
    def test_lint(self) -> None:
        for items in ((PLAINTEXT,), EVERYTHING):
            run("helm", "lint", "--strict", "--kube-version=1.34.0", CHART, *settings(*items))

    def test_the_default_is_one_broker_of_this_version(self) -> None:
        objects = render()
        [template] = pod_templates(objects).values()
        self.assertEqual(objects["StatefulSet/penstock"]["spec"]["replicas"], 1)
        [version] = re.findall(r"project\(Penstock VERSION (\S+)", (ROOT / "CMakeLists.txt").read_text())
        self.assertEqual(template["spec"]["containers"][0]["image"], f"localhost/penstock:{version}")

    def test_a_typo_is_rejected_in_every_section(self) -> None:
        defaults = yaml.safe_load((CHART / "values.yaml").read_text())
        sections = {path[: path.rfind(".") + 1] for path in leaves(defaults)}
        # The API server validates Kubernetes' own types.
        sections = {one for one in sections if not re.search(r"ecurityContext|resources\.\w", one)}
        for section in sections | {"workers.mail.", "workers.mail.config.", "broker.config.", "broker.pod."}:
            with self.subTest(section), self.assertRaisesRegex(CommandError, "(?s)Error.*typo"):
                render("workers", f"{section}typo=1")

    def test_the_option_table_matches_the_programs(self) -> None:
        file = CHART / "options.yaml"
        table: dict[str, Any] = yaml.safe_load(file.read_text())
        objects = render("workers", "relay", "workers.mail.config.labels.zone=eu")
        for program, workload in (
            ("broker", "StatefulSet/penstock"),
            ("worker", "Deployment/penstock-worker-mail"),
            ("relay", "Deployment/penstock-relay"),
        ):
            options = set(leaves(yaml.safe_load(check_config(objects, workload, "--print-config"))))
            options = {option.replace("labels.zone", "labels") for option in options}
            self.assertLessEqual(table[program]["managed"].keys(), options)
            table[program]["free"] = sorted(options - table[program]["managed"].keys())
        if os.environ.get("PENSTOCK_REWRITE_GOLDEN"):
            file.write_text("".join(re.findall(r"#.*\n", file.read_text())) + yaml.safe_dump(table, sort_keys=False))
        self.assertEqual(yaml.safe_load(file.read_text()), table, "run this test with PENSTOCK_REWRITE_GOLDEN=1")

    def test_the_config_map_has_the_off_site_script(self) -> None:
        script = render("offsite")["ConfigMap/penstock-offsite"]["data"]["penstock-offsite"]
        original = (CHART / "files/penstock-offsite").read_text()
        self.assertEqual(script.strip(), original.strip())

    def test_off_site_pruning_can_be_disabled(self) -> None:
        pod = pod_templates(render("offsite", "backup.offsite.keep=0"))["CronJob/penstock-offsite"]["spec"]
        self.assertIn({"name": "PENSTOCK_OFFSITE_KEEP", "value": "0"}, pod["containers"][0]["env"])

    def test_only_the_controller_replaces_a_clusters_pods(self) -> None:
        for items, partitions in {
            "small": [0],
            "cluster": [3, 3],
            "cluster cluster.rollout.enabled=false": [0, 0],
        }.items():
            objects = render(*items.split())
            strategies = [one["spec"]["updateStrategy"] for one in objects.values() if one["kind"] == "StatefulSet"]
            self.assertEqual([one["rollingUpdate"]["partition"] for one in strategies], partitions)
            self.assertEqual("Deployment/penstock-rollout" in objects, any(partitions))

    def test_network_policies_admit_the_controllers(self) -> None:
        access = ("access.secretName=a", "admin.tokenSecretName=a", "cluster.tls.secretName=peers")
        objects = render("cluster", "extras", *access)
        for name, port, peer in (("", 7421, "rollout"), ("-etcd", 2381, "rollout"), ("", 7423, "ingress-nginx")):
            rules = objects[f"NetworkPolicy/penstock{name}"]["spec"]["ingress"]
            self.assertEqual([rule["ports"] for rule in rules if peer in str(rule["from"])], [[{"port": port}]])

    def test_workers_and_relays_take_extra_containers(self) -> None:
        own = {"name": "own", "image": "a", "securityContext": {"readOnlyRootFilesystem": False}}
        extras = {"initContainers": [own], "sidecars": [{"name": "proxy", "image": "b"}]}
        templates = pod_templates(render("workers", "relay", values={"workerDefaults": extras, "relay": extras}))
        for name in ("worker-mail", "relay"):
            pod = templates[f"Deployment/penstock-{name}"]["spec"]
            main, sidecar = pod["containers"]
            self.assertEqual(sidecar["securityContext"], main["securityContext"])
            self.assertEqual(pod["initContainers"], [own])

    def test_a_single_web_host_needs_no_list(self) -> None:
        objects = render("broker.config.web.hosts=a.example.com", "image.repository=r.example.com:5000/penstock")
        hosts = yaml.safe_load(check_config(objects, "StatefulSet/penstock", "--print-config"))["web"]["hosts"]
        self.assertLessEqual({"a.example.com", "penstock"}, set(hosts))

    def test_invalid_combinations_are_rejected(self) -> None:
        for items, message in {
            "tls.clientAuth=true": "requires tls.secretName",
            "tls.serverName=a": "requires tls.secretName",
            "tls.secretName=a tls.serverName=*.a": "match pattern",
            "tls.secretName=a tls.systemRoots=true": "requires tls.serverName",
            "tls.secretName=a tls.systemRoots=true tls.caSecretName=b": "set either",
            "tls.secretName=a tls.clientCaSecretName=b": "requires tls.clientAuth",
            "secure tls.systemRoots=true tls.serverName=a": "requires tls.clientCaSecretName",
            "secure cluster tls.clientCaSecretName=a cluster.tls.secretName=a": "must differ",
            "service.type=LoadBalancer tls.secretName=a": "exposes the broker",
            "cluster.etcd.endpoints={a}": "require cluster.enabled",
            "cluster tls.secretName=a": "separate cluster.tls.secretName",
            "cluster tls.secretName=a cluster.tls.secretName=a": "separate cluster.tls.secretName",
            "cluster cluster.etcd.user=a": "etcd authentication requires",
            "cluster.enabled=true backup.enabled=true": "ReadWriteMany",
            "restore.enabled=true": "require backup.enabled",
            "cluster access.secretName=a": "requires admin.tokenSecretName",
            "workers tls.secretName=a tls.clientAuth=true": "requires workers.client.certSecretName",
            "broker.config.data_dir=/tmp": "use the value persistence.directory",
            "workers workers.mail.config.drain_grace=1h": "use the value drainSeconds",
            "image.repository=r.example.com/penstock:1": "repository",
            "workers workers.mail.health=false workers.mail.config.profiling=true": "requires health",
            "workers.a.command={b}": "queues is empty",
            "workers.a.queues={b}": "nothing to run",
            "workers workers.mail.command={a}": "applies only to penstock-worker",
            "workers workers.mail.autoscaling.minReplicas=11": "must not exceed",
            "persistence.directory=../a": "match pattern",
            "ingress.enabled=true": "requires ingress.host",
            "extras": "set access.secretName",
            "secure ingress.enabled=true ingress.host=a": "set ingress.from",
            "cluster.zones.fromNodes=true": "require cluster.enabled",
            "backup.every=1h": "require backup.enabled",
            "offsite backup.every=0s": "match pattern",
            "offsite backup.offsite.remote=/tmp": "match pattern",
            "offsite backup.offsite.secretName=": "off-site copies require",
            "offsite backup.offsite.maxAge=": "set backup.offsite.maxAge",
            "offsite restore.enabled=true restore.newInstallation=true": "original's remote",
            "secure workers workers.mail.tokenAudience=a": "set either",
            "workers workers.mail.tokenAudience=a": "requires access.secretName",
            "access.secretName=a admin.tokenAudience=a": "default account",
            "insecure.allowPlaintext=false access.secretName=a": "set insecure.allowPlaintext",
            "tls.secretName=a": "set insecure.allowUnauthenticated",
            "cluster access.secretName=a admin.tokenSecretName=a": "bypasses the access file",
            "fullnameOverride=1a": "not a valid Service name",
        }.items():
            with self.subTest(items), self.assertRaisesRegex(CommandError, message):
                render(*items.split())

    def test_only_the_user_sets_an_insecure_option(self) -> None:
        with self.assertRaisesRegex(CommandError, "set tls.secretName, and access.secretName"):
            run("helm", "template", "--kube-version=1.34.0", CHART)
        for items, expected in {
            "secure": [],
            "access.secretName=a": ["insecure_allow_plaintext"],
            "tls.secretName=a insecure.allowUnauthenticated=true": ["insecure_allow_unauthenticated"],
        }.items():
            objects = render(*items.split())
            self.assertEqual(re.findall(r"insecure_\w+", str(objects)), expected)
            check_config(objects, "StatefulSet/penstock")

    def test_long_names_fit_and_stay_distinct(self) -> None:
        first, second = (render(*EVERYTHING, release="r" * 52 + last) for last in "ab")
        self.assertEqual(len(first | second), 2 * len(render(*EVERYTHING)))
        for one in first.values():
            limit = {"StatefulSet": 52, "CronJob": 52, "ScaledObject": 54}.get(one["kind"], 63)
            self.assertLessEqual(len(one["metadata"]["name"]), limit)

    def test_a_pool_overrides_defaults_with_zero_and_false(self) -> None:
        defaults = "workerDefaults.autoscaling.enabled=true"
        objects = render("workers", defaults, "workers.mail.autoscaling.enabled=false", "workers.mail.replicas=0")
        self.assertEqual(objects["Deployment/penstock-worker-mail"]["spec"]["replicas"], 0)
        self.assertNotIn("replicas", objects["Deployment/penstock-worker-client"]["spec"])

    def test_user_strings_are_preserved(self) -> None:
        queues = ["007", "no", "a&b=c d", "{{ .Release.Name }}", 'é"#']
        objects = render(*EVERYTHING, values={"workers": {"mail": {"queues": queues}}})
        url = objects["ScaledObject/penstock-worker-mail"]["spec"]["triggers"][0]["metadata"]["url"]
        self.assertEqual(parse_qs(urlsplit(url).query)["queue"], queues)
        config = yaml.safe_load(objects["ConfigMap/penstock-worker-mail"]["data"]["worker.yaml"])
        self.assertEqual(config["queues"], queues)

    def test_clients_do_not_get_the_brokers_keys(self) -> None:
        volumes = pod_templates(render(*EVERYTHING))["Deployment/penstock-worker-client"]["spec"]["volumes"]
        secrets = [source["secret"] for source in volumes[1]["projected"]["sources"]]
        keys = {secret["name"]: [item["key"] for item in secret["items"]] for secret in secrets}
        self.assertEqual(
            keys, {"penstock-tls": ["ca.crt"], "client-tls": ["tls.crt", "tls.key"], "app-token": ["token"]}
        )

    def test_empty_peer_lists_do_not_open_a_port_to_everyone(self) -> None:
        objects = render("cluster", values={"networkPolicy": {"clients": [], "monitoring": []}})
        for name in ("penstock", "penstock-etcd"):
            self.assertTrue(all(rule["from"] for rule in objects[f"NetworkPolicy/{name}"]["spec"]["ingress"]))

    def test_pod_monitors_select_the_metrics_ports(self) -> None:
        objects = render(*EVERYTHING)
        for component, expected in (("broker", 7421), ("worker", 7424)):
            monitor = objects[f"PodMonitor/penstock-{component}"]["spec"]
            ports = [
                port["containerPort"]
                for template in pod_templates(objects).values()
                if monitor["selector"]["matchLabels"].items() <= template["metadata"]["labels"].items()
                for port in template["spec"]["containers"][0].get("ports", [])
                if port["name"] == monitor["podMetricsEndpoints"][0]["port"]
            ]
            self.assertEqual(ports, [expected])

    def test_the_manuals_values_render(self) -> None:
        blocks = re.findall(
            r"```yaml\n(?!# access.yaml)(.*?)```", (ROOT / "docs/operations/kubernetes.md").read_text(), re.S
        )
        self.assertTrue(blocks)
        for block in blocks:
            check_config(render(values=yaml.safe_load(block)), "StatefulSet/penstock")


class Acme(unittest.TestCase):
    """The brokers' Secret has no ca.crt, and its certificate does not cover the address that clients connect to."""

    def setUp(self) -> None:
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for ca in ("public", "private"):
            run(BIN / "penstock", "tls", "init", self.directory / ca, "--name", "penstock.example.com")

    def read_secret(self, name: str, key: str) -> str:
        secrets = {
            "acme": {"tls.crt": "public/broker.pem", "tls.key": "public/broker.key"},
            "issuer": {"ca.crt": "public/ca.pem"},
            "client": {"tls.crt": "private/client.pem", "tls.key": "private/client.key"},
            "client-ca": {"ca.crt": "private/ca.pem"},
        }
        return (self.directory / secrets[name][key]).read_text()

    def check_clients(self, *items: str, system_roots: str) -> list[str]:
        """Starts the broker, and calls it with each pod's files and variables. Returns one pod's `env` command."""
        common = ("workers", "relay", "relay.tokenSecretName=", "backup.enabled=true", "tls.secretName=acme")
        objects = render(*common, "tls.serverName=penstock.example.com", *items)
        pods = {one: prepare(objects, one, self.directory / one, self.read_secret) for one in pod_templates(objects)}
        self.assertEqual(len(pods), 5)
        address = f"127.0.0.2:{self.enterContext(reserved_port('127.0.0.2'))}"
        environment, command = pods["StatefulSet/penstock"]
        command += ["--grpc.address", address, "--http.address", "", "--web.address", "", "--disk.ballast", "0"]
        command += ["--data-dir", f"{self.directory}/data", "--backup.dir", f"{self.directory}/backups"]
        broker = self.enterContext(subprocess.Popen([*environment, *command, "--log.level", "error"]))
        self.addCleanup(broker.kill)
        overrides = [f"PENSTOCK_ENDPOINT={address}", f"SSL_CERT_FILE={self.directory}/{system_roots}/ca.pem"]
        client = [*environment, *overrides]
        eventually("the broker responds", lambda: broker.poll() or run(*client, "penstock", "status"))
        for environment, _ in pods.values():
            run(*environment, *overrides, "penstock", "enqueue", "mail", "welcome", "{}")
        return client

    def test_a_public_issuer(self) -> None:
        client = self.check_clients("tls.systemRoots=true", "insecure.allowUnauthenticated=true", system_roots="public")
        for variable in ("PENSTOCK_TLS_SERVER_NAME", "SSL_CERT_FILE"):
            with self.subTest(variable), self.assertRaisesRegex(CommandError, "certificate"):
                run(*client, "env", "-u", variable, "penstock", "status")

    def test_a_private_issuer_with_a_separate_client_ca(self) -> None:
        items = [f"{section}.certSecretName=client" for section in ("admin", "workerDefaults", "relay")]
        items += ["tls.caSecretName=issuer", "tls.clientAuth=true", "tls.clientCaSecretName=client-ca"]
        client = self.check_clients(*items, system_roots="private")
        stranger = self.directory / "public/client"
        with self.assertRaisesRegex(CommandError, "certificate"):
            run(*client, "penstock", f"--tls-cert={stranger}.pem", f"--tls-key={stranger}.key", "status")


class Relay(unittest.TestCase):
    def test_it_is_off_by_default(self) -> None:
        self.assertNotIn("relay", str(render("metrics.podMonitor.enabled=true")))

    def test_it_has_its_own_image_secret_and_monitor(self) -> None:
        objects = render("relay", "image.tag=next", "metrics.podMonitor.enabled=true")
        pod = pod_templates(objects)["Deployment/penstock-relay"]
        self.assertEqual(pod["spec"]["containers"][0]["image"], "localhost/penstock-relay:next")
        self.assertEqual(pod["spec"]["volumes"][1]["secret"], {"secretName": "sources", "defaultMode": 0o440})
        selector = objects["PodMonitor/penstock-relay"]["spec"]["selector"]
        self.assertEqual(selector["matchLabels"], pod["metadata"]["labels"])

    def test_invalid_values_are_rejected(self) -> None:
        for message, items in {
            "nothing to run": ["relay.enabled=true"],
            "typo is not an option": ["relay", "relay.config.typo=1"],
            "set by the chart": ["relay", "relay.config.broker=other"],
            "requires relay.tokenSecretName": ["relay", "access.secretName=access", "relay.tokenSecretName="],
        }.items():
            with self.subTest(message), self.assertRaisesRegex(CommandError, message):
                render(*items)

    def test_the_program_accepts_its_configuration_with_mutual_tls(self) -> None:
        objects = render("relay", "tls.secretName=tls", "tls.clientAuth=true", "relay.certSecretName=relay")
        self.assertIn("is valid", check_config(objects, "Deployment/penstock-relay"))


if __name__ == "__main__":
    unittest.main()
