"""Probe the kernel's support for containers as an agent's launcher does, and print JSON.

It runs as a program of its own, because the probe forks and keeps namespaces open until it exits.
"""

import json
import sys

from agent.containerizer.linux.template_namespaces import create_template

if __name__ == "__main__":
    sys.stdout.write(json.dumps(create_template(sys.argv[1])[1]._asdict()))
