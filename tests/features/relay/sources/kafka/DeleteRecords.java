import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.common.TopicPartition;

/** DeleteRecords BROKERS TOPIC OFFSET: deletes the records of partition 0 before OFFSET, as retention would. */
void main(String[] args) throws Exception {
  try (Admin admin = Admin.create(Map.<String, Object>of("bootstrap.servers", args[0]))) {
    RecordsToDelete records = RecordsToDelete.beforeOffset(Long.parseLong(args[2]));
    admin.deleteRecords(Map.of(new TopicPartition(args[1], 0), records)).all().get();
  }
}
