set(here ${CMAKE_CURRENT_SOURCE_DIR})
list(PREPEND options IMPORTS features/relay)
set(modules /usr/lib/python3/dist-packages)

penstock_check(sources_config COMMAND ${here}/options_test.py LABELS quick ${options})
penstock_check(sources_redis COMMAND ${here}/redis_test.py DEFAULT --skip-slow COST 20 ${options} redis-server ${modules}/redis)
penstock_check(sources_cluster COMMAND ${here}/failover_test.py FULL_ONLY COST 30 ${options} etcd redis-server ${modules}/redis)
penstock_check(sources_kafka_mock COMMAND ${here}/kafka_mock_test.py DEFAULT --skip-slow COST 15 ${options})
set(kafka FULL_ONLY COST 300 ${options} mvn javac ${modules}/confluent_kafka)
penstock_check(sources_kafka COMMAND ${here}/kafka_test.py Topic ${kafka})
penstock_check(sources_kafka_current COMMAND ${here}/kafka_test.py CurrentLibrary ${kafka} micromamba)
penstock_check(sources_kafka_cluster COMMAND ${here}/kafka_cluster_test.py ${kafka})
penstock_check(sources_rabbitmq COMMAND ${here}/rabbitmq_test.py FULL_ONLY COST 150 ${options}
               /usr/lib/rabbitmq/bin/rabbitmq-server ${modules}/pika)
