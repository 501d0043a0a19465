using System.Diagnostics.CodeAnalysis;
using System.Text;

namespace Raft.Storage.Node;

/// <summary>What the first entry with an idempotency token has led to, and every retry gets.</summary>
/// <param name="Bytes">
/// The result, as the state machine has written it. For a refusal, the names of the exception's type and of its base
/// types, each followed by a line feed, then another line feed and the message, all in UTF-8.
/// </param>
/// <param name="IsRefusal">Whether the state machine has refused the entry.</param>
internal readonly record struct TokenOutcome(byte[] Bytes, bool IsRefusal = false)
{
    private const int MaxMessageLength = 4096;
    private const string EndOfTypes = "\n\n";

    /// <summary>Identifies that entry's command.</summary>
    public Fingerprint Command { get; init; }

    /// <summary>The exception itself, if this run of the node has applied the entry.</summary>
    private Exception? Original { get; init; }

    public static TokenOutcome Of(Exception refusal)
    {
        List<string> types = [];
        for (Type? type = refusal.GetType(); type is not null && type != typeof(Exception); type = type.BaseType)
            types.Add($"{type.FullName}, {type.Assembly.GetName().Name}");

        string message = refusal.Message;
        string text = string.Join('\n', types) + EndOfTypes + message[..Math.Min(message.Length, MaxMessageLength)];
        return new(Encoding.UTF8.GetBytes(text), IsRefusal: true) { Original = refusal };
    }

    /// <summary>
    /// The exception of a refusal. One that was read from a file has the stored message, and the most derived of its
    /// types that this build can create with that message.
    /// </summary>
    public Exception ToException()
    {
        if (Original is not null)
            return Original;

        string[] parts = Encoding.UTF8.GetString(Bytes).Split(EndOfTypes, 2);
        string message = parts[^1];
        return parts[0].Split('\n').Select(type => TryCreate(type, message)).FirstOrDefault(one => one is not null)
            ?? new ArgumentException(message);
    }

    /// <summary>The exception for another command with the same token.</summary>
    public ArgumentException ToExceptionForOther(Guid token) => new(
        $"Another command with the token {token} {(IsRefusal ? "was refused" : "has taken effect")}, and this one was "
        + "not applied. Give each command a token of its own, and change nothing in a retry, not even a timestamp.",
        nameof(token));

    [UnconditionalSuppressMessage("Trimming", "IL2057", Justification = "A base type stands in for a trimmed one.")]
    private static Exception? TryCreate(string typeName, string message)
    {
        try
        {
            if (Type.GetType(typeName) is not { } type || !type.IsAssignableTo(typeof(Exception)))
                return null;

            // The single string of some constructors is not the message, but a parameter's name or a part of the text.
            object? created = type.GetConstructor([typeof(string), typeof(Exception)])?.Invoke([message, null])
                ?? type.GetConstructor([typeof(string)])?.Invoke([message])
                ?? type.GetConstructor([])?.Invoke([]);
            return created is Exception exception && exception.Message == message ? exception : null;
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            return null; // the program's constructor has thrown, or its assembly cannot be loaded
        }
    }
}
