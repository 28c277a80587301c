set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(run ${CMAKE_COMMAND} -E env PYTHONPATH=${here}/..:${here}/../../web:${here}/../../../cluster:${here}/../../workflows)
set(modules /usr/lib/python3/dist-packages)

penstock_check(sources_config COMMAND ${run} ${here}/options_test.py LABELS quick ${options})
penstock_check(sources_redis COMMAND ${run} ${here}/redis_test.py FULL_ONLY COST 60 ${options} redis-server ${modules}/redis)
penstock_check(sources_cluster COMMAND ${run} ${here}/failover_test.py FULL_ONLY COST 30 ${options} etcd redis-server ${modules}/redis)
set(kafka FULL_ONLY COST 300 ${options} mvn javac ${modules}/confluent_kafka)
penstock_check(sources_kafka COMMAND ${run} ${here}/kafka_test.py Topic ${kafka})
penstock_check(sources_kafka_current COMMAND ${run} ${here}/kafka_test.py CurrentLibrary ${kafka} micromamba)
penstock_check(sources_kafka_cluster COMMAND ${run} ${here}/kafka_cluster_test.py ${kafka})
penstock_check(sources_rabbitmq COMMAND ${run} ${here}/rabbitmq_test.py FULL_ONLY COST 150 ${options}
               /usr/lib/rabbitmq/bin/rabbitmq-server ${modules}/pika)
