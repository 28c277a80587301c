# The SQS endpoint on real brokers. README.md describes the tests.

# penstock_sqs_check(NAME ENVIRONMENT SCRIPT [OPTION...]): the test sqs_NAME. The options are those of penstock_check.
function(penstock_sqs_check name environment script)
  penstock_check(sqs_${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run ${environment} ${script}
    FILTER unittest BUILDS programs REQUIRES python-grpc python-venv ${ARGN})
endfunction()

penstock_sqs_check(protocol json protocol_test.py)
penstock_sqs_check(signature json signature_test.py)
penstock_sqs_check(port_cluster json port_cluster_test.py FULL_ONLY TIMEOUT 900 REQUIRES etcd)
penstock_sqs_check(disconnect json disconnect_test.py DEFAULT --skip-slow FULL_REQUIRES etcd)
penstock_sqs_check(dev_port json dev_port_test.py)
penstock_sqs_check(nginx json nginx_test.py REQUIRES nginx)

penstock_sqs_check(messages json messages_test.py)
penstock_sqs_check(messages_query query messages_test.py)
penstock_sqs_check(queues json queues_test.py)
penstock_sqs_check(queues_query query queues_test.py)
penstock_sqs_check(moves json moves_test.py DEFAULT --skip-slow FULL_REQUIRES etcd)
penstock_sqs_check(native json native_test.py)
penstock_sqs_check(failures json failures_test.py)
penstock_sqs_check(views json views_test.py)
penstock_sqs_check(ids json ids_test.py)
penstock_sqs_check(attribute_effects json attribute_effects_test.py)
penstock_sqs_check(data_upgrade json data_upgrade_test.py FULL_ONLY PROPERTIES FIXTURES_REQUIRED release_7bab2374)
penstock_sqs_check(permissions json permissions_test.py)

penstock_sqs_check(boto3 json boto3_test.py)
penstock_sqs_check(boto3_query query boto3_test.py)

# Their first run downloads or compiles an SDK.
set(options FULL_ONLY COST 40 TIMEOUT 2400 REQUIRES etcd)
penstock_sqs_check(celery celery "clients_test.py;Celery" ${options})
penstock_sqs_check(node json "clients_test.py;Node" ${options} node>=26 npm)
penstock_sqs_check(go json "clients_test.py;Go" ${options} go>=1.27)
penstock_sqs_check(spring json "clients_test.py;Spring" ${options} mvn javac keytool)
penstock_sqs_check(symfony json "clients_test.py;Symfony" ${options} php /usr/share/php/Symfony/Component/EventDispatcher
  /usr/share/php/Symfony/Component/Messenger/Bridge/AmazonSqs)

penstock_sqs_check(moto moto moto_test.py FULL_ONLY COST 120 PROCESSORS 2)
penstock_sqs_check(recorder json recorder_test.py FULL_ONLY BUILDS penstock-histcheck)
penstock_sqs_check(history json history_test.py FULL_ONLY BUILDS penstock-histcheck REQUIRES etcd COST 180 PROCESSORS 2 LABELS reliability)
