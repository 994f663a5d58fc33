import java.util.Arrays;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import org.apache.mesos.state.*;

/** Uses State as a framework for ZooKeeper does, and prints the results. */
public class StateProgram {
  public static void main(String[] arguments) throws Exception {
    State state = new ZooKeeperState("unused:2181", 10, TimeUnit.SECONDS, "/inventory");
    Variable absent = state.fetch("a b/\u00fc&").get();
    System.out.println("absent " + absent.value().length + " " + state.expunge(absent).get());
    Variable first = state.store(absent.mutate(new byte[] {0, -1})).get();
    System.out.println("fetched " + Arrays.toString(state.fetch("a b/\u00fc&").get().value()));
    Variable second = state.store(first.mutate(new byte[] {2})).get();
    System.out.println("stale " + state.store(first).get() + " " + state.expunge(first).get());
    System.out.println("listed " + state.names().get().next().equals("a b/\u00fc&"));
    System.out.println("expunged " + state.expunge(second).get() + " " + state.expunge(second).get());
    System.out.println("stored again " + (state.store(second).get() != null));
    state.store(state.fetch("kept").get().mutate("value".getBytes())).get();
    try {
      state.store(state.fetch("large").get().mutate(new byte[300_000])).get();
    } catch (ExecutionException error) {
      System.out.println("too large " + error.getMessage().contains("HTTP 413"));
    }
    State memory = new InMemoryState();
    Variable inMemory = memory.store(memory.fetch("a").get().mutate(new byte[4])).get();
    System.out.println("memory " + inMemory.value().length);
  }
}
