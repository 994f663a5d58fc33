"""The unmet resource requests of frameworks, as operators see them."""

from dataclasses import replace

from master.core.allocation.demand_state import demand_of
from master.core.state import State
from protocol.messages.operator import FrameworkView, WantView
from protocol.model.ids import FrameworkId
from protocol.model.quantities import listed_quantities


def add_wants(state: State, view: FrameworkView) -> FrameworkView:
    """Add the requested tasks that are not launched yet, in the roles that the view shows."""
    wants = tuple(
        WantView(role, listed_quantities(want.amounts), count, want.constraints)
        for role in view.roles
        if (demand := demand_of(state, FrameworkId(view.framework_id), role)) is not None
        for want, count in demand.all_left
        if count
    )
    return replace(view, wants=wants)
