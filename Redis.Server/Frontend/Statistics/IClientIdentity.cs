namespace Redis.Server.Frontend;

/// <summary>A client as the slow log and MONITOR show it.</summary>
internal interface IClientIdentity
{
    /// <summary>host:port, or the Unix socket's path with :0.</summary>
    string Address { get; }

    /// <summary>The database of its command.</summary>
    int Database { get; }

    /// <summary>CLIENT SETNAME; empty without.</summary>
    string Name { get; }

    /// <summary>Whether its last MULTI or EXEC was in lower case: MONITOR shows those as they were written.</summary>
    bool WritesLowerCase { get; }

    /// <summary>Reports how long a command of the client ran.</summary>
    void Took(long nanoseconds)
    {
    }
}
