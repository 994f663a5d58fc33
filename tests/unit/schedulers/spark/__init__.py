"""The Spark framework without a JVM."""
