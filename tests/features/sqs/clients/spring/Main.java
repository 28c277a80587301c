import io.awspring.cloud.sqs.annotation.SqsListener;
import io.awspring.cloud.sqs.listener.SqsHeaders.MessageSystemAttributes;
import io.awspring.cloud.sqs.listener.Visibility;
import io.awspring.cloud.sqs.operations.SqsTemplate;
import java.util.List;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.messaging.handler.annotation.Header;

/** Exercises an SQS endpoint with Spring Cloud AWS. The listeners create their queues, and the SDK verifies all MD5s. */
@EnableAutoConfiguration
public class Main {
  private static final String STANDARD = "spring-standard";
  private static final String FIFO = "spring-ordered.fifo";
  private static final BlockingQueue<Object> received = new LinkedBlockingQueue<>();

  public record Order(String text) {}

  // The message id must be a UUID: https://github.com/awspring/spring-cloud-aws/issues/814
  @SqsListener(value = STANDARD, pollTimeoutSeconds = "1", messageVisibilitySeconds = "3600")
  void failOnce(
      Order order,
      @Header("id") UUID id,
      @Header("quantity") Integer quantity,
      @Header(MessageSystemAttributes.SQS_APPROXIMATE_RECEIVE_COUNT) String count,
      Visibility visibility) {
    received.add(List.of(order, id, quantity, count));
    if (count.equals("1")) {
      visibility.changeTo(0);
      throw new IllegalStateException("planned failure");
    }
  }

  @SqsListener(value = FIFO, pollTimeoutSeconds = "1", messageVisibilitySeconds = "3600")
  void inOrder(Order order) {
    received.add(order);
  }

  private static void expect(Object expected) throws InterruptedException {
    Object actual = received.take();
    if (!actual.equals(expected)) {
      throw new AssertionError("expected " + expected + ", received " + actual);
    }
  }

  public static void main(String[] arguments) throws InterruptedException {
    Objects.requireNonNull(
        System.getenv("SPRING_CLOUD_AWS_SQS_ENDPOINT"),
        "SPRING_CLOUD_AWS_SQS_ENDPOINT is not set; run this program through clients_test.py");
    try (var context = SpringApplication.run(Main.class, arguments)) {
      var template = context.getBean(SqsTemplate.class);
      var order = new Order("<a b=\"c\">&+% é 🐟\r\n");
      UUID id = template.send(to -> to.queue(STANDARD).payload(order).header("quantity", 3)).messageId();
      expect(List.of(order, id, 3, "1"));
      expect(List.of(order, id, 3, "2"));

      for (int i = 0; i < 25; i++) {
        var next = new Order("order " + i);
        template.send(to -> to.queue(FIFO).payload(next).messageGroupId("group"));
      }
      for (int i = 0; i < 25; i++) {
        expect(new Order("order " + i));
      }
    }
    System.out.println("passed");
  }
}
