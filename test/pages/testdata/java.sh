## TLS
#skip keytool needs a Java runtime, which the tests do not install
