using Redis.Server.Protocol;

namespace Redis.Server.Data;

/// <summary>On whose behalf a command runs that runs others, or looks at keys which its arguments do not name.</summary>
internal interface ICaller
{
    /// <summary>A hash of its name, the same on every node.</summary>
    ulong NameHash { get; }

    /// <summary>Whether it may run a command.</summary>
    bool May(Command command, CommandArgs args);

    /// <summary>Whether it may read whatever keys the command finds.</summary>
    bool MayReadAnyKey(Command command, CommandArgs args);

    /// <summary>Whether it may run a command in a script: null, or what the script is told.</summary>
    string? WhyNot(Command command, CommandArgs args, IRefusalWitness? witness);
}

/// <summary>The client that a command answers, where it has to do with what was refused.</summary>
internal interface IRefusalWitness
{
    /// <summary>
    /// An error that quotes an ACL rule, as the client typed it: the log has the hash of its password.
    /// </summary>
    string AsTyped(string error) => error;
}
