"""The copy of a manifest has its own name, only known keys, and no name of another host."""

import json

import pytest

from outlast._internal.assess.kubernetes.isolation import isolated
from outlast._internal.assess.kubernetes.manifest import UserManifest
from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError

KEY = {"name": "AWS_SECRET_ACCESS_KEY", "value": "example-key"}
MAP_DATA = {"name": "MAP_DATA", "value": "${image_root}/share"}


def resource(kind, name, **spec):
    metadata = {"name": name, "namespace": "sales"}
    return {"apiVersion": "postgresql.cnpg.io/v1", "kind": kind, "metadata": metadata, "spec": spec}


def pooler(**spec):
    return resource("Pooler", "pool", cluster={"name": "shop"}, **spec)


def copy_of(spec, *others, **options):
    text = "\n---\n".join(map(json.dumps, [resource("Cluster", "shop", **spec), *others]))
    return isolated(UserManifest([Source("db.yaml", text)]), {"": True}, **options)


def test_each_copy_has_a_new_name():
    assert len({"shop", *(copy_of({}).cluster["metadata"]["name"] for _ in range(2))}) == 3


def test_poolers_and_scheduling_rules_follow_the_new_name():
    def spec(name, namespace):
        selector = {
            "matchLabels": {"cnpg.io/cluster": name, "team": "shop"},
            "matchExpressions": [{"key": "cnpg.io/instanceName", "values": [f"{name}-1", "shop-eu-1"]}],
        }
        terms = [{"labelSelector": selector, "namespaces": [namespace]}]
        return {
            "affinity": {
                "additionalPodAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}
            },
            "topologySpreadConstraints": [{"labelSelector": selector}],
            "bootstrap": {"initdb": {"database": "shop"}},
        }

    cluster, pool = copy_of(spec("shop", "sales"), pooler(), name="copy").resources
    assert cluster["spec"] == spec("copy", "copy")
    assert cluster["metadata"]["name"] == pool["spec"]["cluster"]["name"] == "copy"


@pytest.mark.parametrize(
    "spec",
    [
        {"postgresql": {"mirror": "elsewhere"}},
        {"postgresql": {"synchronous": {"mirror": False}}},
        {"postgresql": {"extensions": [{"image": {"mirror": "elsewhere"}}]}},
        {"managed": {"roles": [{"mirror": "elsewhere"}]}},
        {"storage": {"size": {"mirror": "elsewhere"}}},
        {"inheritedMetadata": {"annotations": {"cnpg.io/mirror": "elsewhere"}}},
    ],
)
def test_an_unknown_key_at_any_depth_is_left_out_and_rules_out_a_pass(spec):
    copy = copy_of(spec)
    (difference,) = copy.differences
    assert "mirror" not in json.dumps(copy.resources)
    assert difference.decisive
    assert difference.yours.endswith("mirror of the Cluster shop")


@pytest.mark.parametrize(
    "spec",
    [
        {"postgresql": {"extensions": [{"name": "lake", "env": [KEY]}]}},
        {"env": [{"name": "GOOGLEKEY", "value": "example"}]},
        {"postgresql": {"parameters": {"lake.secret_access_key": "example-key"}}},
        {"postgresql": {"parameters": {"cron.host": "example"}}},
        {"postgresql": {"parameters": {"lake.target": "db.example.com"}}},
        {"bootstrap": {"initdb": {"options": ["--set", "lake.target=db.example.com"]}}},
        {"inheritedMetadata": {"labels": {"recurring-job-group.longhorn.io/daily": "example"}}},
        {"storage": {"storageClass": ""}},
        {"securityContext": {"capabilities": {"add": ["example"]}}},
        {
            "ephemeralVolumeSource": {
                "volumeClaimTemplate": {"metadata": {"annotations": {"path": "example"}}}
            }
        },
    ],
)
def test_a_nested_way_out_is_a_listed_difference_even_behind_a_fence(spec):
    copy = copy_of(spec, is_fenced=True)
    assert len(copy.differences) == 1
    assert "example" not in repr(copy)


def test_a_pooler_neither_probes_nor_logs_in_at_another_host():
    container = {
        "name": "pgbouncer",
        "livenessProbe": {"tcpSocket": {"host": "example", "port": 5432}},
        "readinessProbe": {"exec": {"command": ["pg_isready", "-h", "db.example.com"]}},
    }
    pgbouncer = {"pg_hba": ["host all all all ldap ldapserver=example"]}
    copy = copy_of({}, pooler(pgbouncer=pgbouncer, template={"spec": {"containers": [container]}}))
    assert len(copy.differences) == 3
    assert "example" not in repr(copy)


@pytest.mark.parametrize(
    ("sql", "runs_unfenced", "runs_fenced"),
    [
        ("SELECT citus_add_node('worker-rw.shop.svc', 5432)", False, False),
        ("SELECT pglogical.create_subscription('feed', dsn)", False, False),
        ("ALTER SYSTEM SET archive_command = 'push %p'", False, False),
        ("CREATE SERVER eu FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host 'eu')", False, True),
        ("INSERT INTO hooks VALUES ('https://example.com/paid')", False, True),
        ("SELECT register('worker', 5432)", False, True),
        ("SELECT register('worker-rw.shop')", False, True),
        ("SELECT register($$db.example.com$$)", False, True),
        ("SELECT register('192.0.2.7:5432')", False, True),
        ("SELECT register('2001:db8::7')", False, True),
        ("SELECT setval('public.orders_id', 1000), 'sales.orders'::regclass", True, True),
        ("SELECT add_node(current_setting('request.jwt.claims'))", True, True),
        ("CREATE EXTENSION postgis VERSION '3.5.2'", True, True),
        ("INSERT INTO logins VALUES ('ann@example.com', '127.0.0.1', '12:30:00')", True, True),
    ],
)
def test_sql_that_names_another_host_runs_only_behind_a_fence(sql, runs_unfenced, runs_fenced):
    config_map = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "sql"}, "data": {"a": sql}}
    initdb = {"postInitSQL": [sql], "postInitSQLRefs": {"configMapRefs": [{"name": "sql", "key": "a"}]}}
    for is_fenced, runs in ((False, runs_unfenced), (True, runs_fenced)):
        copy = copy_of({"bootstrap": {"initdb": initdb}}, config_map, is_fenced=is_fenced)
        decisive = sum(difference.decisive for difference in copy.differences)
        assert (json.dumps(copy.resources).count(sql), decisive) == ((2, 0) if runs else (0, 2))


def test_the_operators_placeholders_and_local_parameters_are_kept():
    postgresql = {
        "pg_hba": ["hostssl app app ${podselector:tills} scram-sha-256", "host oauth pam all md5"],
        "extensions": [{"name": "maps", "env": [MAP_DATA]}],
        "parameters": {"password_encryption": "md5", "log_hostname": "on", "cron.host": "/controller/run"},
    }
    copy = copy_of({"postgresql": postgresql})
    assert (copy.cluster["spec"], copy.differences) == ({"postgresql": postgresql}, ())


@pytest.mark.parametrize(
    "spec",
    [{"imageName": "${image_root}"}, {"postgresql": {"pg_hba": ["host ${podselector:tills} ${METHOD}"]}}],
)
def test_a_placeholder_that_the_operator_would_not_replace_is_refused(spec):
    with pytest.raises(ConfigError, match="has not been substituted"):
        copy_of(spec)


@pytest.mark.parametrize("kind", ["ImageCatalog", "ClusterImageCatalog"])
def test_a_catalog_is_created_in_the_namespace_without_credentials(kind):
    def images(*env):
        extension = {"name": "maps", "image": {"reference": "maps:1"}, "env": list(env)}
        return {
            "images": [{"major": 18, "image": "pg:18", "extensions": [extension]}],
            "componentImages": [{"key": "pooler", "image": "pgbouncer:1"}],
        }

    stated = {"kind": kind, "name": "ours"}
    catalog, cluster, pool = copy_of(
        {"imageCatalogRef": {**stated, "major": 18}},
        resource(kind, "ours", **images(KEY, MAP_DATA)),
        pooler(pgbouncer={"imageCatalogRef": {**stated, "key": "pooler"}}),
    ).resources
    assert (catalog["kind"], catalog["spec"]) == ("ImageCatalog", images(MAP_DATA))
    created = {"kind": "ImageCatalog", **catalog["metadata"]}
    assert cluster["spec"]["imageCatalogRef"] == {**created, "major": 18}
    assert pool["spec"]["pgbouncer"]["imageCatalogRef"] == {**created, "key": "pooler"}


def test_a_catalog_that_the_files_lack_is_refused():
    reference = {"imageCatalogRef": {"kind": "ImageCatalog", "name": "ours"}}
    for resources in ([reference], [{}, pooler(pgbouncer=reference)]):
        with pytest.raises(ConfigError, match="no ImageCatalog ours"):
            copy_of(*resources)


def test_a_plugin_that_the_operator_would_add_is_disabled():
    copy = copy_of(
        {"plugins": [{"name": "archiver", "parameters": {"to": "bucket"}}]}, operator_plugins=["archiver"]
    )
    assert copy.cluster["spec"] == {"plugins": [{"name": "archiver", "enabled": False}]}


@pytest.mark.parametrize(
    "omitted",
    [
        {"postInitTemplateSQL": ["CREATE SERVER eu FOREIGN DATA WRAPPER postgres_fdw"]},
        {"postInitSQLRefs": {"secretRefs": [{"name": "sql", "key": "a"}]}},
        {"postInitSQLRefs": {"configMapRefs": [{"name": "missing", "key": "a"}]}},
    ],
)
def test_after_omitted_sql_only_the_clients_settings_run(omitted):
    earlier, setting = "CREATE ROLE clerk", "ALTER DATABASE app SET synchronous_commit = off;"
    later = ["CREATE USER MAPPING FOR app SERVER eu OPTIONS (password 'example')", setting]
    copy = copy_of(
        {"bootstrap": {"initdb": {"postInitApplicationSQL": later, "postInitSQL": [earlier], **omitted}}}
    )
    initdb = copy.cluster["spec"]["bootstrap"]["initdb"]
    assert (initdb["postInitSQL"], initdb["postInitApplicationSQL"]) == ([earlier], [setting])
    assert [difference.decisive for difference in copy.differences] == [True, True]


@pytest.mark.parametrize("unused", ["initdb", "pg_basebackup"])
def test_a_method_that_is_null_does_not_replace_the_restored_databases_name(unused):
    copy = copy_of({"bootstrap": {"recovery": {"database": "orders"}, unused: None}})
    assert copy.cluster["spec"]["bootstrap"] == {"initdb": {"database": "orders"}}
