"""The containerizer: runs tasks in containers that outlive the agent."""
