namespace Redis.Server.Frontend;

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
    /// Whether its last MULTI or EXEC was in lower case. Their bytes are not kept, and MONITOR must show them in the
    /// case that the client used.
    /// </summary>
    bool SentLowerCaseMultiExec { get; }

    /// <summary>Reports the duration of one of the client's commands.</summary>
    void AddCommandTime(long nanoseconds)
    {
    }
}
