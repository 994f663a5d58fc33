import java.io.File;
import java.util.ArrayList;
import java.util.List;
import org.apache.spark.SparkConf;
import org.apache.spark.api.java.JavaRDD;
import org.apache.spark.api.java.JavaSparkContext;

/** Sums cached numbers twice. With a path as its argument, it waits for that file in between. */
public class SumJob {
  public static void main(String[] arguments) throws InterruptedException {
    List<Integer> numbers = new ArrayList<>();
    for (int number = 1; number <= 1000; number++) {
      numbers.add(number);
    }
    try (JavaSparkContext context = new JavaSparkContext(new SparkConf().setAppName("sum"))) {
      JavaRDD<Integer> cached = context.parallelize(numbers, 4).cache();
      System.out.println("first sum " + cached.reduce(Integer::sum));
      while (arguments.length > 0 && !new File(arguments[0]).exists()) {
        Thread.sleep(100);
      }
      System.out.println("second sum " + cached.map(number -> 2 * number).reduce(Integer::sum));
    }
  }
}
