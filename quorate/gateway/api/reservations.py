"""List reservations, volumes, bookings and maintenance windows."""

import time
from dataclasses import asdict

from master.core.agents.maintenance import view_window
from master.core.reservations.view import view_bookings, view_reservation, view_volumes
from quorate.cli.output.json_views import plain_booking, plain_reservation, plain_volume
from quorate.gateway.call import Call, Json


async def list_reservations(call: Call) -> Json:
    state, now_ns = await call.state(), call.moment_ns or time.time_ns()
    found = [
        (agent, each)
        for agent in state.agents.values()
        for each in agent.reservations.values()
        if call.rights.sees(each.role)
    ]
    return call.page(found, lambda each: plain_reservation(view_reservation(state, *each, now_ns)))


async def list_volumes(call: Call) -> Json:
    views = view_volumes(await call.state())
    return call.page([view for view in views if call.rights.sees(view.volume.role)], plain_volume)


async def list_bookings(call: Call) -> Json:
    views = view_bookings(await call.state(), now_ns=call.moment_ns or time.time_ns())
    return call.page([view for view in views if call.rights.sees(view.booking.role)], plain_booking)


async def list_windows(call: Call) -> Json:
    state = await call.state()
    windows = sorted(state.windows.values(), key=lambda each: each.start_ns)
    return call.page(windows, lambda each: asdict(view_window(state, each)))
