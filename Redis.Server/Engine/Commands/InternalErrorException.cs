namespace Redis.Server.Engine.Commands;

/// <summary>Describes a bug after which the engine continues (<see cref="DeterministicFault"/>).</summary>
internal sealed class InternalErrorException(string source, Exception cause)
    : Exception($"Internal error in {CallOf(cause)}{source}", cause)
{
    private const string CallKey = "called command";

    /// <summary>Notes in an exception which of a script's calls has thrown it.</summary>
    public static void NoteCall(Exception cause, Command called) => cause.Data[CallKey] = called.FullName;

    private static string CallOf(Exception cause) => cause.Data[CallKey] is string name ? $"'{name}', called by " : "";
}
