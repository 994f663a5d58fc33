import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.Map;
import org.apache.storm.Config;
import org.apache.storm.StormSubmitter;
import org.apache.storm.spout.SpoutOutputCollector;
import org.apache.storm.task.TopologyContext;
import org.apache.storm.topology.BasicOutputCollector;
import org.apache.storm.topology.OutputFieldsDeclarer;
import org.apache.storm.topology.TopologyBuilder;
import org.apache.storm.topology.base.BaseBasicBolt;
import org.apache.storm.topology.base.BaseRichSpout;
import org.apache.storm.tuple.Fields;
import org.apache.storm.tuple.Tuple;
import org.apache.storm.tuple.Values;
import org.apache.storm.utils.Utils;

/** Submits a topology with two workers that counts upwards and logs to the supervisors' volumes. */
public class Numbers {
    /** Emits each number until it is acknowledged, and continues from its log after a restart. */
    public static class Source extends BaseRichSpout {
        private transient SpoutOutputCollector collector;
        private transient Path acknowledged;
        private int next;

        @Override
        public void open(Map<String, Object> conf, TopologyContext context, SpoutOutputCollector out) {
            collector = out;
            acknowledged = inVolume("acknowledged");
            try {
                next = Files.exists(acknowledged) ? Files.readAllLines(acknowledged).size() : 0;
            } catch (IOException error) {
                throw new UncheckedIOException(error);
            }
        }

        @Override
        public void nextTuple() {
            Utils.sleep(50);
            collector.emit(new Values(next), next);
        }

        @Override
        public void ack(Object number) {
            if (number.equals(next)) {
                append(acknowledged, next++);
            }
        }

        @Override
        public void declareOutputFields(OutputFieldsDeclarer declarer) {
            declarer.declare(new Fields("number"));
        }
    }

    /** Logs each number in a file that is named after the worker's port. */
    public static class Sink extends BaseBasicBolt {
        private transient Path processed;

        @Override
        public void prepare(Map<String, Object> conf, TopologyContext context) {
            String name = "processed-" + context.getThisWorkerPort();
            processed = inVolume(name);
        }

        @Override
        public void execute(Tuple tuple, BasicOutputCollector collector) {
            append(processed, tuple.getInteger(0));
        }

        @Override
        public void declareOutputFields(OutputFieldsDeclarer declarer) {}
    }

    /** The topology's configuration names Nimbus' directory, so this reads the supervisor's. */
    static Path inVolume(String name) {
        return Path.of((String) Utils.readStormConfig().get(Config.STORM_LOCAL_DIR), name);
    }

    static void append(Path file, int number) {
        try {
            Files.writeString(file, number + "\n", StandardOpenOption.CREATE, StandardOpenOption.APPEND);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    public static void main(String[] arguments) throws Exception {
        TopologyBuilder builder = new TopologyBuilder();
        builder.setSpout("source", new Source());
        builder.setBolt("sink", new Sink(), 2).fieldsGrouping("source", new Fields("number"));
        Config conf = new Config();
        conf.put(Config.TOPOLOGY_BOLT_WAIT_PROGRESSIVE_LEVEL3_SLEEP_MILLIS, 20);
        conf.put(Config.TOPOLOGY_SPOUT_WAIT_PROGRESSIVE_LEVEL3_SLEEP_MILLIS, 20);
        conf.setNumWorkers(2);
        conf.setMaxSpoutPending(1);
        conf.setMessageTimeoutSecs(10);
        StormSubmitter.submitTopology("numbers", conf, builder.createTopology());
    }
}
