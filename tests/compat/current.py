"""The current state machines, and access to the logs in a copy of recorded data."""

from agent.checkpoint import Checkpoint
from master.state_machine import MasterStateMachine
from rlog.standalone.state_machine import StandaloneStateMachine
from rlog.storage.readonly import open_readonly

from .stored_state import LOG_DIRECTORIES

MACHINES = {"agent": Checkpoint, "master": MasterStateMachine, "rlog": StandaloneStateMachine}


def open_log(data, daemon):
    return open_readonly(str(data / LOG_DIRECTORIES[daemon]))
