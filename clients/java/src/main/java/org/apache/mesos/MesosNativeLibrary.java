package org.apache.mesos;

import java.util.Arrays;
import java.util.Comparator;

/** Replaces the loader of libmesos. The drivers in this jar need no native library. */
public class MesosNativeLibrary {
  /** The Mesos release whose API the drivers implement. */
  public static final String VERSION = "1.11.0";

  /** A release number. */
  public static class Version implements Comparable<Version> {
    public final long major;
    public final long minor;
    public final long patch;

    public Version(long major, long minor, long patch) {
      if (major < 0 || minor < 0 || patch < 0) {
        throw new IllegalArgumentException("a version number must not be negative");
      }
      this.major = major;
      this.minor = minor;
      this.patch = patch;
    }

    public Version(long major, long minor) {
      this(major, minor, 0);
    }

    public Version(long major) {
      this(major, 0);
    }

    public boolean before(Version other) {
      return compareTo(other) < 0;
    }

    public boolean after(Version other) {
      return compareTo(other) > 0;
    }

    @Override
    public int compareTo(Version other) {
      return Comparator.<Version>comparingLong(version -> version.major)
          .thenComparingLong(version -> version.minor)
          .thenComparingLong(version -> version.patch)
          .compare(this, other);
    }

    public boolean equals(Version other) {
      return other != null && compareTo(other) == 0;
    }

    @Override
    public boolean equals(Object other) {
      return other instanceof Version && equals((Version) other);
    }

    @Override
    public int hashCode() {
      return Arrays.hashCode(new long[] {major, minor, patch});
    }

    @Override
    public String toString() {
      return major + "." + minor + "." + patch;
    }
  }

  public static void load() {}

  public static void load(String path) {}

  public static Version version() {
    return new Version(1, 11, 0);
  }
}
