package quorate.mesos;

import java.io.IOException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.logging.Level;
import java.util.logging.Logger;
import org.apache.mesos.Protos.Status;

/**
 * The life cycle and the threads that the scheduler driver and the executor driver share.
 *
 * <p>One thread reads events and reconnects, one runs the callbacks in order, and one sends the
 * calls in order. As with libmesos, a call does not block, and no thread keeps the JVM alive.
 */
public abstract class Session {
  static final Logger LOG = Logger.getLogger("quorate.mesos");
  private static final long FLUSH_TIMEOUT_S = 10;
  private static final int RETRY_MS_MIN = 100;
  private static final int RETRY_MS_MAX = 2000;

  final ExecutorService sender = singleThread("mesos-calls");
  private final ExecutorService callbacks = singleThread("mesos-callbacks");
  private volatile Status status = Status.DRIVER_NOT_STARTED;
  private volatile Subscription subscription;
  private boolean isEnded; // The last calls have been sent, so `join` may return.

  /** The current subscription once the server has confirmed it, or else null. */
  volatile Subscription confirmed;

  /** Returns the subscription for the next attempt, which is not yet open. */
  abstract Subscription nextSubscription();

  abstract byte[] subscribeCall();

  /** Handles an event on the callback thread. */
  abstract void handle(Subscription source, Fields event) throws IOException;

  /** Handles the end of a subscription, or a failed attempt, on the callback thread. */
  abstract void interrupted(boolean wasConfirmed, IOException cause);

  /** Calls the framework's {@code error} callback. */
  abstract void reportError(String message);

  static ExecutorService singleThread(String name) {
    ThreadPoolExecutor executor =
        new ThreadPoolExecutor(
            1, 1, 1, TimeUnit.MINUTES, new LinkedBlockingQueue<>(), work -> daemon(name, work));
    executor.allowCoreThreadTimeOut(true); // A stopped driver then holds no thread.
    return Executors.unconfigurableExecutorService(executor);
  }

  static Thread daemon(String name, Runnable work) {
    Thread thread = new Thread(work, name);
    thread.setDaemon(true);
    return thread;
  }

  public final synchronized Status start() {
    if (status == Status.DRIVER_NOT_STARTED) {
      status = Status.DRIVER_RUNNING;
      daemon("mesos-events", this::stayConnected).start();
    }
    return status;
  }

  public final Status abort() {
    synchronized (this) {
      if (!isRunning()) {
        return status;
      }
      status = Status.DRIVER_ABORTED;
    }
    finish(() -> {});
    return Status.DRIVER_ABORTED;
  }

  public final synchronized Status join() {
    boolean wasInterrupted = false;
    while (status != Status.DRIVER_NOT_STARTED && !isEnded) {
      try {
        wait();
      } catch (InterruptedException error) {
        wasInterrupted = true; // The native method cannot be interrupted either.
      }
    }
    if (wasInterrupted) {
      Thread.currentThread().interrupt();
    }
    return status;
  }

  public final Status status() {
    return status;
  }

  final boolean isRunning() {
    return status == Status.DRIVER_RUNNING;
  }

  /** Stops the driver after the queued calls and then {@code lastCalls} have been sent. */
  final Status stopAfter(Runnable lastCalls) {
    Status before;
    synchronized (this) {
      before = status;
      if (before != Status.DRIVER_RUNNING && before != Status.DRIVER_ABORTED) {
        return before;
      }
      status = Status.DRIVER_STOPPED;
    }
    finish(lastCalls);
    return before == Status.DRIVER_ABORTED ? before : Status.DRIVER_STOPPED;
  }

  /** Aborts the driver and reports the error. Call it on the callback thread. */
  final void fail(String message) {
    synchronized (this) {
      if (!isRunning()) {
        return;
      }
      status = Status.DRIVER_ABORTED;
    }
    try {
      LOG.severe("The driver is aborted: " + message);
      reportError(message);
    } finally {
      finish(() -> {});
    }
  }

  /** Queues work for the callback thread. */
  final void callBack(Runnable callback) {
    callbacks.execute(() -> runCallback(callback));
  }

  private void runCallback(Runnable callback) {
    try {
      if (isRunning()) {
        callback.run();
      }
    } catch (Throwable error) {
      LOG.log(Level.SEVERE, "The driver is aborted because a callback threw an exception.", error);
      abort();
    }
  }

  /** Waits for the callback, so that a slow framework slows down the reading of events. */
  private void callBackAndWait(Runnable callback) throws InterruptedException {
    try {
      callbacks.submit(() -> runCallback(callback)).get();
    } catch (ExecutionException error) {
      throw new IllegalStateException(error);
    }
  }

  private void finish(Runnable lastCalls) {
    boolean wasInterrupted = Thread.interrupted();
    try {
      sender.submit(lastCalls).get(FLUSH_TIMEOUT_S, TimeUnit.SECONDS);
    } catch (ExecutionException | TimeoutException error) {
      LOG.warning("The driver stopped before its last calls were confirmed: " + error);
    } catch (InterruptedException error) {
      wasInterrupted = true;
    }
    synchronized (this) {
      if (subscription != null) {
        subscription.close();
      }
      confirmed = null;
      isEnded = true;
      notifyAll();
    }
    if (wasInterrupted) {
      Thread.currentThread().interrupt();
    }
  }

  private void stayConnected() {
    try {
      int delayMs = RETRY_MS_MIN;
      while (isRunning()) {
        delayMs = subscribeOnce() ? RETRY_MS_MIN : Math.min(2 * delayMs, RETRY_MS_MAX);
        Thread.sleep(ThreadLocalRandom.current().nextInt(delayMs / 2, delayMs));
      }
    } catch (IllegalArgumentException error) {
      callBack(() -> fail(error.getMessage()));
    } catch (InterruptedException | RuntimeException | Error error) {
      callBack(() -> fail("the driver cannot read events: " + error));
    }
  }

  /** Reads one stream until it ends. Returns whether the server confirmed the subscription. */
  private boolean subscribeOnce() throws InterruptedException {
    try (Subscription attempt = nextSubscription()) {
      synchronized (this) {
        if (!isRunning()) {
          return false;
        }
        subscription = attempt;
      }
      attempt.open(subscribeCall());
      while (true) {
        Fields event = attempt.nextEvent();
        callBackAndWait(() -> dispatch(attempt, event));
      }
    } catch (IOException cause) {
      boolean wasConfirmed = confirmed != null;
      confirmed = null;
      callBackAndWait(() -> interrupted(wasConfirmed, cause));
      return wasConfirmed;
    }
  }

  private void dispatch(Subscription source, Fields event) {
    try {
      handle(source, event);
    } catch (IOException error) {
      fail("the Mesos jar cannot decode an event from " + source.endpoint + ": " + error);
    }
  }
}
