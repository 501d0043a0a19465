namespace Redis.Server.Frontend.Statistics;

/// <summary>A client as the slow log and MONITOR identify it.</summary>
internal interface IClientIdentity
{
    /// <summary>host:port, or the Unix socket's path followed by :0.</summary>
    string Address { get; }

    /// <summary>The database of its current command.</summary>
    int Database { get; }

    /// <summary>The name from CLIENT SETNAME, or empty.</summary>
    string Name { get; }

    /// <summary>
    /// Whether the client's last MULTI or EXEC was in lower case. The bytes of these two requests are not kept, but
    /// MONITOR must show them as the client spelled them.
    /// </summary>
    bool SentLowerCaseMultiExec { get; }

    /// <summary>Reports the duration of one of the client's commands.</summary>
    void AddCommandTime(long nanoseconds)
    {
    }
}
