"""Install the Spark releases that tests run, from PyPI."""

from tests.support.third_party import python_environment, require_programs

SPARK_3 = "3.5.9"
SPARK_4 = "4.3.0"


def spark_home(version):
    """Return the installation directory of a Spark release."""
    require_programs("java")
    environment = python_environment(f"pyspark-{version}", f"pyspark=={version}")
    return next(environment.glob("lib/python*/site-packages/pyspark"))
