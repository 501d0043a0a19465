namespace Redis.Server.Engine.Commands;

/// <summary>The result of offering an argument to a parser that knows some of a command's options.</summary>
internal enum OptionResult
{
    /// <summary>The argument is not an option that the parser accepts here. No reply has been written.</summary>
    Unrecognized,

    /// <summary>The option and its operands are valid.</summary>
    Parsed,

    /// <summary>The option is invalid, and the error reply has been written.</summary>
    Failed,
}
