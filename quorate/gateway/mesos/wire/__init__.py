"""The encodings of the Mesos HTTP APIs: JSON, protobuf and RecordIO."""
