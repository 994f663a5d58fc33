"""The definition of `quorate spark-submit`."""

from typing import Annotated, Any

import typer
from typer.core import TyperCommand, TyperOption

from protocol.support import task_flags
from quorate.cli.options import FindTarget, on_optional_cluster
from quorate.cli.target import MisuseError

app = typer.Typer()

TASKS = "each executor, and of the driver in cluster mode"


class _MixedOptions(TyperCommand):
    """Takes Quorate's options from among those of spark-submit, which precede the application."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        from schedulers.spark.arguments import SWITCHES, split_options
        from schedulers.spark.errors import SparkError

        declared = [each for each in self.params if isinstance(each, TyperOption)]
        names = {"-h", "--help", *(name for each in declared for name in each.opts)}
        switches = {*SWITCHES, *(name for each in declared if each.is_flag for name in each.opts)}
        try:
            options, rest = split_options(args, switches)
        except SparkError as error:
            if ctx.resilient_parsing:  # The shell is completing an option's value.
                return super().parse_args(ctx, args)
            raise MisuseError(str(error)) from None
        own = [word for option in options if option[0] in names for word in option]
        others = [word for option in options if option[0] not in names for word in option]
        return super().parse_args(ctx, [*own, "--", *others, *rest])


@app.command("spark-submit", cls=_MixedOptions)
@on_optional_cluster
def submit(
    find_target: FindTarget,
    *,
    arguments: Annotated[
        list[str],
        typer.Argument(
            metavar="[SPARK-OPTIONS] APPLICATION [ARGUMENTS]",
            help="The arguments of spark-submit, such as --class, --conf and --deploy-mode.",
        ),
    ],
    home: Annotated[
        str,
        typer.Option(
            metavar="DIR",
            help="Spark 4 installation, or a virtual environment with pyspark.",
            show_default="$SPARK_HOME, or the one on the PATH",
        ),
    ] = "",
    agent_home: Annotated[
        str,
        typer.Option(
            metavar="DIR",
            help="Spark installation on the agents or in the image.",
            show_default="the same path as on this host",
        ),
    ] = "",
    uri: Annotated[
        list[str] | None,
        typer.Option("--uri", metavar="URI", help="Archive with Spark for the tasks. Repeatable."),
    ] = None,
    image: task_flags.Image = "",
    user: task_flags.User = "",
    variables: Annotated[list[str] | None, task_flags.env_flag()] = None,
    uploads: task_flags.Uploads = None,
    secrets: task_flags.Secrets = None,
    secret_variables: task_flags.SecretVariables = None,
    secret_files: task_flags.SecretFiles = None,
    host_paths: task_flags.HostPaths = None,
    devices: task_flags.Devices = None,
    cpus: Annotated[str, task_flags.cpus_flag(TASKS, "Spark's cores")] = "",
    mem: Annotated[str, task_flags.mem_flag(TASKS, "the heap and its overhead")] = "",
    cpus_limit: task_flags.CpusLimit = "",
    mem_limit: task_flags.MemLimit = "",
    gpus: Annotated[str, task_flags.gpus_flag("each executor")] = "",
    role: Annotated[
        str,
        typer.Option(
            "--role",
            metavar="ROLE",
            help="Role whose resources the application uses.",
            show_default="the context's role, or default",
        ),
    ] = "",
    constraints: task_flags.Constraints = None,
) -> None:
    """Run a Spark 4 application, with executors that are added and released on demand.

    The command waits for the application and exits with the status of its driver.
    """
    given = locals().copy()
    import os

    from protocol.messages.values import TaskDescription, Uri
    from protocol.parsing.constraints import parse_constraints
    from protocol.resources import parse_amount_flags
    from protocol.support.library_logging import silence_logging
    from schedulers.identity import Framework, load_secrets
    from schedulers.spark.application import FAILOVER_TIMEOUT_S, run_application
    from schedulers.spark.arguments import parse_submission
    from schedulers.spark.errors import SparkError
    from schedulers.spark.installation import find_installation, require_installation
    from schedulers.spark.sizes import with_size
    from schedulers.spark.tasks import TaskOptions
    from schedulers.task_options import SharedOptions, apply_options, collect_shared, parse_upload

    installation = find_installation(home)
    if arguments == ["--version"]:
        script = require_installation(installation).home / "bin/spark-submit"
        os.execv(script, (script, *arguments))  # noqa: S606 - The user's installation.
    try:
        submission = parse_submission(arguments, installation.home if installation else None)
        submission = with_size(submission, parse_amount_flags({"cpus": cpus, "mem": mem}))
        extra = parse_amount_flags({"gpus": gpus})
        common = apply_options(TaskDescription(), SharedOptions(**collect_shared(given)))
        rules = tuple(each for rule in constraints or () for each in parse_constraints(rule))
        target = find_target()
        framework = Framework(
            submission.name,
            ",".join(target.masters),
            (role or submission.settings.get("spark.quorate.role") or target.role or "default",),
            failover_timeout_s=FAILOVER_TIMEOUT_S,
            credentials=load_secrets(target.credentials, is_insecure=target.is_insecure),
        )
        framework.identify()
        if uploads:
            from schedulers.task_uploads import add_uploads

            common = add_uploads(common, framework, [parse_upload(each) for each in uploads])
    except (SparkError, ValueError) as error:
        raise MisuseError(str(error)) from None
    if not (agent_home or uri or image):
        agent_home = str(require_installation(installation).home)
    uris = tuple(Uri(each, extract=True, is_shared=True) for each in uri or ())
    silence_logging()
    options = TaskOptions(agent_home, uris, image, rules, common, extra)
    raise SystemExit(run_application(framework, submission, installation, options))
