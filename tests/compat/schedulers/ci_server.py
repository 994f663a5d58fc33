"""The parts of the APIs of Jenkins and GitLab that a pool needs to start and drain its agents."""

import httpx


class CiServer:
    """Each running Jenkins agent is online. While `is_building` is set, none can be drained."""

    def __init__(self, cluster):
        self.is_building = False
        self._cluster, self._offline = cluster, set()

    def respond(self, request):
        match request.url.path.strip("/").split("/"):
            case ["computer", "api", "json"]:
                return httpx.Response(200, json={"computer": self._computers()})
            case ["computer", _, "jenkins-agent.jnlp"]:
                return httpx.Response(200, text=f"<argument>{'0' * 64}</argument>")
            case ["computer", name, "changeOfflineCause" | "doDelete"]:
                self._offline.add(name)
                return httpx.Response(302)
            case ["queue", "api", "json"]:
                return httpx.Response(200, json={"items": []})
            case ["api", "v4", "projects", *_, "jobs" | "runners"]:
                return httpx.Response(200, json=[])
            case ["api", "v4", *_]:
                return httpx.Response(200, json={"id": 1, "token": "runner-token"})
        return httpx.Response(404)

    def _computers(self):
        commands = (task.description.command for task in self._cluster.tasks)
        names = [each[each.index("-name") + 1] for each in commands if "-name" in each]
        return [
            {
                "displayName": name,
                "idle": not (self.is_building and name in self._offline),
                "offline": name in self._offline,
                "temporarilyOffline": name in self._offline,
            }
            for name in names
        ]
