<?xml version="1.0" encoding="UTF-8"?>
<!-- The server.xml for tomcat.yaml. The Tomcats run with it, and the Node servers read it. -->
<Server port="-1">
  <Service name="Catalina">
    <Connector port="8080"/>
    <Engine name="Catalina" defaultHost="localhost">
      <Cluster className="org.apache.catalina.ha.tcp.SimpleTcpCluster" channelSendOptions="6">
        <Channel className="org.apache.catalina.tribes.group.GroupChannel">
          <!-- The name is in the variable DNS_MEMBERSHIP_SERVICE_NAME. -->
          <Membership className="org.apache.catalina.tribes.membership.cloud.CloudMembershipService" membershipProviderClassName="dns"/>
          <Receiver className="org.apache.catalina.tribes.transport.nio.NioReceiver" port="4000"/>
          <Interceptor className="org.apache.catalina.tribes.group.interceptors.TcpFailureDetector"/>
        </Channel>
      </Cluster>
      <Host name="localhost" appBase="webapps"/>
    </Engine>
  </Service>
</Server>
