"""Container usage statistics, oversubscription estimates and the QoS controller."""
