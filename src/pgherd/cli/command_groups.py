"""The order of the commands in the help. Plain ``pgherd`` shows only the first group."""

from __future__ import annotations

from typing import Any

import typer
from typer.core import TyperGroup

GROUPS = {
    "Everyday": "up create get status psql connect plan apply logs console",
    "Change": "set scale upgrade rehearse migrate now hibernate wake delete",
    "Back up and copy": "backup backups restore clone recover dump load import export",
    "Investigate": "why history slow advise report doctor",
    "Operate": "switchover failover restart reload rebuild move pause resume promote demote cancel terminate",
    "Log in": "password login rotate",
    "Set up": "validate explain render schema crd config helm-values run version down local",
}
GROUP_OF = {name: group for group, names in GROUPS.items() for name in names.split()}


class GroupedCommands(TyperGroup):
    """The root command. Commands with a group of their own, as those of the Zalando plugin, come last."""

    def __init__(self, **settings: Any) -> None:
        super().__init__(**settings)
        commands: dict[str, Any] = dict(self.commands)
        grouped = {name: commands[name] for name in GROUP_OF if name in commands and not commands[name].rich_help_panel}
        for name, command in grouped.items():
            command.rich_help_panel = GROUP_OF[name]
        self.commands = grouped | commands

    def overview(self, program: str) -> str:
        """Return the everyday commands, for one screen."""
        lines = [f"  {name:<9} {self.commands[name].get_short_help_str(88)}" for name in GROUPS["Everyday"].split()]
        more = f"{program} --help lists all commands, and {program} COMMAND --help describes one."
        return "\n".join([self.help or "", "", *lines, "", more])

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        if not args and not ctx.resilient_parsing:
            typer.echo(self.overview(ctx.info_name))
            ctx.exit(2)
        return super().parse_args(ctx, args)
