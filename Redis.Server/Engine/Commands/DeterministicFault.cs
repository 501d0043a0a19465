using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// Distinguishes deterministic exceptions from node-local ones. A bug in a command throws at the same point on every
/// node, so their states stay equal and the cluster can continue. After any other exception, such as out of memory,
/// this node may have diverged and must stop.
/// </summary>
internal static class DeterministicFault
{
    // Exact types only: derived types can indicate a platform problem (PlatformNotSupportedException) or a shutdown
    // (ObjectDisposedException).
    private static readonly HashSet<Type> Types =
    [
        typeof(ArgumentException), typeof(ArgumentNullException), typeof(ArgumentOutOfRangeException),
        typeof(ArrayTypeMismatchException), typeof(DivideByZeroException), typeof(FormatException),
        typeof(IndexOutOfRangeException), typeof(InvalidCastException), typeof(InvalidOperationException),
        typeof(KeyNotFoundException), typeof(NotSupportedException),
        typeof(NullReferenceException), typeof(OverflowException), typeof(RankException),
        typeof(RdbFormatException), typeof(RdbUnsupportedException), typeof(System.Diagnostics.UnreachableException),
        typeof(System.Runtime.CompilerServices.SwitchExpressionException),
    ];

    /// <summary>
    /// Whether the exception and all its inner exceptions depend only on the entry and the replicated state.
    /// </summary>
    public static bool IsDeterministic(Exception exception)
    {
        for (Exception? cause = exception; cause is not null; cause = cause.InnerException)
        {
            if (!Types.Contains(cause.GetType()))
                return false;
        }

        return true;
    }

    /// <summary>Reports a bug, and replaces the reply from an offset on with an error. Partial changes stay.</summary>
    public static void Reply(CommandContext context, Exception exception, int replyAt, Command? command = null)
    {
        context.Observers.OnInternalError(exception, command?.FullName);
        context.Reply.Truncate(replyAt);
        context.Reply.Error("ERR internal error, see the server's log"u8);
    }
}
