"""Commands that render, validate and explain manifests and configurations."""

from __future__ import annotations

from typing import Annotated

import typer

from pgherd.cli.arguments import Output
from pgherd.cli.invocation import run
from pgherd.cli.output import Format
from pgherd.cli.results import prints

Files = Annotated[
    list[str], typer.Option("--filename", "-f", help="Manifest file or directory; - reads standard input.")
]
Config = Annotated[
    str, typer.Option("--config", help="File with the operator's configuration, an OperatorConfiguration or ConfigMap.")
]
Named = Annotated[
    str, typer.Option("--configuration", help="Live configuration: NAMESPACE/NAME or configmap/NAMESPACE/NAME.")
]

config = typer.Typer(help="Show or convert the operator's configuration.", no_args_is_help=True)


def render(files: Files, config: Config = "", output: Output = Format.YAML) -> None:
    """Print the Kubernetes objects generated from a manifest. Works offline."""
    from pgherd.cli.changes import render as render_

    render_.render(files, config, str(output))


@prints("results.setup:ValidationSummary")
def validate(
    files: Files,
    config: Config = "",
    output: Output = Format.TABLE,
    strict: Annotated[bool, typer.Option("--strict", help="Treat warnings as errors.")] = False,
) -> None:
    """Validate manifests and configurations offline. Exits with 1 on errors."""
    from pgherd.cli.changes import validate as validate_

    raise typer.Exit(validate_.validate(files, config, output, strict=strict))


@prints("results.setup:FieldExplanation")
def explain(
    context: typer.Context,
    path: Annotated[str, typer.Argument(help="A field, such as postgresql.spec.patroni.ttl, or an option.")],
    config: Config = "",
    cluster: Annotated[str, typer.Option("--cluster", help="Show this cluster's value, and where it comes from.")] = "",
    output: Output = Format.TABLE,
) -> None:
    """Show the type, default and change impact of a field or option."""
    from pgherd.cli.inspection import explain as explain_

    if cluster and config:
        raise typer.BadParameter("a cluster has its operator's configuration. Omit --config", param_hint="--cluster")
    if cluster:
        run(explain_.show_in_cluster(context.obj, cluster, path, output))
    else:
        explain_.show(path, config, output)


def helm_values(
    context: typer.Context,
    files: Annotated[
        list[str], typer.Option("--filename", "-f", help="Values file of the Zalando chart; - reads standard input.")
    ],
    named: Named = "",
    version: Annotated[
        str, typer.Option("--zalando-version", help="Version of the Zalando chart, such as 1.15.1. Default: detected.")
    ] = "",
) -> None:
    """Convert the Zalando operator's Helm values to pgherd's, and list unsupported ones.

    With --configuration, the release and all options that the file omits come from the installation.
    """
    from pgherd.cli import config as config_
    from pgherd.cli.helm_values import conversion
    from pgherd.cli.helm_values.installation import installation_of

    if len(files) > 1:
        raise typer.BadParameter("takes one file. helm get values RELEASE -o yaml merges several", param_hint="-f")
    installation = installation_of(run(config_.of_invocation(context.obj, "", named))) if named else None
    conversion.show(files[0], version, installation)


@config.command()
@prints("results.setup:Configuration")
def show(
    context: typer.Context,
    file: Config = "",
    name: Named = "",
    only_decided: Annotated[
        bool, typer.Option("--given", help="Hide options that were left at their default.")
    ] = False,
    output: Output = Format.TABLE,
) -> None:
    """Show each option's effective value and origin. Reads the live configuration by default."""
    from pgherd.cli import config as config_

    config_.show(run(config_.of_invocation(context.obj, file, name)), output, only_decided=only_decided)


@config.command()
def convert(
    context: typer.Context,
    file: Config = "",
    named: Named = "",
    to: Annotated[str, typer.Option(help="crd or configmap. Default: the other format.")] = "",
    name: Annotated[str, typer.Option(help="Name of the new object. Default: the same name.")] = "",
    anyway: Annotated[bool, typer.Option("--anyway", help="Print the result even if settings are lost.")] = False,
) -> None:
    """Convert between ConfigMap and OperatorConfiguration, and list settings that are lost."""
    from pgherd.cli import config as config_

    if to not in ("", "crd", "configmap"):
        raise typer.BadParameter("write crd or configmap", param_hint="--to")
    settings = run(config_.of_invocation(context.obj, file, named))
    config_.convert(settings, to, name, anyway=anyway)


def add_to(app: typer.Typer) -> None:
    """Register the commands."""
    for command in (render, validate, explain):
        app.command()(command)
    app.command("helm-values")(helm_values)
    app.add_typer(config, name="config")
