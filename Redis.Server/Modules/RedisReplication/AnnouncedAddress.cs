namespace Redis.Server.Modules.RedisReplication;

/// <summary>The address by which a Redis and its Sentinels know a node behind NAT or a mapped port.</summary>
internal static class AnnouncedAddress
{
    /// <summary>Applies replica-announce-ip and replica-announce-port, where they are set, to an address.</summary>
    public static string Of(string address, string announcedHost, long announcedPort)
    {
        (string host, int port) = HostPort.Parse(address);
        return $"{(announcedHost.Length > 0 ? announcedHost : host)}:{(announcedPort > 0 ? announcedPort : port)}";
    }
}
