"""A task that will not end: it ignores whatever can be ignored.

Its children flee into sessions of their own, stop themselves, have themselves traced, leave zombies
by the dozen, and fork again for as long as anybody lives.
"""

FUGITIVE = """
import ctypes, os, signal, time
for number in set(range(1, 32)) - {signal.SIGKILL, signal.SIGSTOP, signal.SIGCHLD}:
    signal.signal(number, signal.SIG_IGN)
def flee():
    if os.fork() == 0:
        os.setsid()
        if os.fork() == 0:
            os.setsid()
            return True
        os._exit(0)
    return False
for way in range(4):
    if flee():
        open(f"fled-{way}", "w").close()
        if way == 0:
            os.kill(os.getpid(), signal.SIGSTOP)
        if way == 1:
            ctypes.CDLL(None).ptrace(0, 0, 0, 0)
            os.kill(os.getpid(), signal.SIGSTOP)
        while way == 2:
            for _ in range(20):
                if os.fork() == 0:
                    os._exit(0)
            time.sleep(0.05)
            while os.fork():
                os._exit(0)
        time.sleep(3600)
while sum(name.startswith("fled-") for name in os.listdir(".")) < 4:
    time.sleep(0.01)
print("ready", flush=True)
os.kill(os.getpid(), signal.SIGSTOP)
time.sleep(3600)
"""
