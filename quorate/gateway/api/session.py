"""Log in and out, and describe the session and the range of the time control."""

import asyncio
import time

import msgspec
from starlette.requests import Request

from master.master import VERSION
from quorate.gateway.call import Call, Json, unless_slow
from quorate.gateway.gateway import Gateway
from schedulers.sdk.http.bodies import read_json

NO_LEADER = "this master knows no leader, so pages may be out of date and changes will fail"


class Login(msgspec.Struct, forbid_unknown_fields=True):
    principal: str
    secret: str


async def log_in(gateway: Gateway, request: Request) -> Json:
    login: Login = read_json(request, Login)
    principal = login.principal.strip()  # Neither can contain white space, but a paste often does.
    await gateway.authenticator.check_secret(request, principal, login.secret.strip())
    return {"token": gateway.authenticator.start_session(principal)}


async def log_in_with_kerberos(gateway: Gateway, request: Request) -> Json:
    principal = gateway.authenticator.check_ticket(request)
    return {"token": gateway.authenticator.start_session(principal)}


async def log_out(call: Call) -> Json:
    call.gateway.authenticator.end_session(call.request)
    return {}


async def show_session(call: Call) -> Json:
    gateway = call.gateway
    earliest_ns, has_leader = await asyncio.gather(
        unless_slow(gateway.past.earliest_ns()), unless_slow(gateway.has_leader())
    )
    return {
        "principal": call.principal,
        "cluster": gateway.config.cluster,
        "master": gateway.config.name,
        "version": VERSION,
        "warning": gateway.mirror.error or (NO_LEADER if has_leader is False else ""),
        "earliest_ns": earliest_ns or gateway.mirror.state.now_ns,
        "now_ns": max(time.time_ns(), gateway.mirror.state.now_ns),
    }
