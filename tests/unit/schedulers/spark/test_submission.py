"""Arguments, properties files, installations and uploads."""

import pytest

from protocol.resources import Resources
from schedulers.spark.arguments import parse_submission
from schedulers.spark.errors import SparkError
from schedulers.spark.installation import find_installation, find_java
from schedulers.spark.properties import parse_mebibytes, read_properties
from schedulers.spark.sizes import with_size
from schedulers.spark.tasks import TaskOptions, driver_demand
from schedulers.spark.upload import Upload


@pytest.fixture(autouse=True)
def clean_environment(monkeypatch, tmp_path):
    monkeypatch.delenv("SPARK_CONF_DIR", raising=False)
    monkeypatch.chdir(tmp_path)


def test_options_override_settings_which_override_the_defaults_file(tmp_path):
    (tmp_path / "conf").mkdir()
    defaults = "spark.driver.memory 1g\nspark.cores.max 1\nspark.app.name my job\n"
    (tmp_path / "conf/spark-defaults.conf").write_text(defaults)
    words = "--driver-memory=3g -c spark.driver.memory=2g --conf=spark.cores.max=2 -v a.py -v --x"
    submission = parse_submission(words.split(), tmp_path)
    assert submission.name == "spark-my-job"
    assert " ".join(submission.words()) == (
        "-v --conf spark.driver.memory=3g --conf spark.cores.max=2 a.py -v --x"
    )


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("--master yarn a.py", "name the Quorate cluster with --masters"),
        ("--class", "--class needs a value"),
        ("--class Main", "name the application"),
        ("--conf spark.a a.py", "expected KEY=VALUE"),
        ("--deploy-mode remote a.py", "expected client or cluster"),
        ("--properties-file absent a.py", "absent"),
    ],
)
def test_invalid_arguments_are_explained(words, message):
    with pytest.raises(SparkError, match=message):
        parse_submission(words.split(), None)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("newline", ["\n", "\r\n", "\r"])
def test_properties_have_the_syntax_of_java(tmp_path, encoding, newline):
    text = "spark.a=1 \n# spark.b 2\\\n  spark.c : x,\\\n   y\n\nother 1\n"
    text += "spark.d\t\\u00e9\\\\\nspark.e"
    (tmp_path / "file").write_text(text, encoding, newline=newline)
    expected = {"spark.a": "1", "spark.c": "x,y", "spark.d": "é\\", "spark.e": ""}
    assert read_properties("file") == expected


def test_driver_is_sized_with_sparks_units_and_overhead():
    assert [parse_mebibytes("key", each) for each in ("512", "2G", "1gb", "2048k")] == [
        *(512, 2048, 1024, 2)
    ]
    sizes = [driver_demand({"spark.driver.memory": each}, TaskOptions()) for each in ("1g", "10g")]
    assert [each.resources.scalars["mem"] >> 20 for each in sizes] == [1024 + 384, 10240 + 1024]
    with pytest.raises(SparkError, match=r"spark\.driver\.memory: '1\.5g' is not an amount"):
        driver_demand({"spark.driver.memory": "1.5g"}, TaskOptions())


def test_installation_must_exist_and_hold_spark_4(tmp_path):
    with pytest.raises(SparkError, match="there is no Spark installation in"):
        find_installation(str(tmp_path))
    jars = tmp_path / "lib/python3.11/site-packages/pyspark/jars"
    jars.mkdir(parents=True)
    (jars / "spark-core_2.12-3.5.9.jar").touch()
    with pytest.raises(SparkError, match=r"holds Spark 3\.5\.9.*quorate jvm-driver"):
        find_installation(str(tmp_path))
    (jars / "spark-core_2.12-3.5.9.jar").rename(jars / "spark-core_2.13-4.0.1.jar")
    assert find_installation(str(tmp_path)).home == jars.parent


def test_java_must_exist_and_be_recent(tmp_path, monkeypatch):
    monkeypatch.setenv("JAVA_HOME", str(tmp_path))
    with pytest.raises(SparkError, match=r"cannot run .*/bin/java"):
        find_java()
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/java").write_text("#!/bin/sh\necho 'openjdk version \"1.8.0_392\"' >&2\n")
    (tmp_path / "bin/java").chmod(0o755)
    with pytest.raises(SparkError, match="is Java 8; Spark 4 needs Java 17"):
        find_java()


def test_upload_takes_local_files_and_leaves_urls(tmp_path):
    (tmp_path / "lib").mkdir()
    for name in ("a.py", "lib/a.py", "lib/x.jar", "lib/y.jar", "env.zip"):
        (tmp_path / name).touch()
    words = f"--jars lib/*.jar,local:/z.jar --archives file://{tmp_path}/env.zip#env a.py"
    upload = Upload(parse_submission(words.split(), None))
    assert sorted(upload.files) == ["a.py", "env.zip", "x.jar", "y.jar"]
    assert upload.submission.settings == {
        "spark.jars": "./x.jar,./y.jar,local:/z.jar",
        "spark.archives": "./env.zip#env",
    }
    for words, message in (("--files lib/a.py a.py", "rename one"), ("b.py", "not a readable")):
        with pytest.raises(SparkError, match=message):
            Upload(parse_submission(words.split(), None))


def test_mem_is_divided_between_the_heap_and_the_overhead():
    def divide(mebibytes, *words):
        size = Resources({"mem": mebibytes << 20})
        settings = with_size(parse_submission([*words, "--", "a.py"], None), size).settings
        return settings["spark.executor.memory"], settings["spark.executor.memoryOverhead"]

    assert divide(1024) == ("640m", "384m")
    assert divide(11_000) == ("10000m", "1000m")
    assert divide(4096, "--conf", "spark.executor.memory=1g") == ("1024m", "3072m")
    with pytest.raises(SparkError, match="at least 834MiB"):
        divide(512)
    with pytest.raises(SparkError, match="must exceed the heap"):
        divide(1024, "--executor-memory", "1g")
