namespace Raft.Storage;

/// <summary>
/// Serializes commands, results, states and dictionary values, for programs that do not use System.Text.Json. It must
/// be thread-safe, give the same results on all nodes, and leave the streams open.
/// </summary>
public interface IRaftSerializer
{
    /// <summary>Writes a value.</summary>
    /// <typeparam name="T">The declared type of the value.</typeparam>
    /// <param name="destination">
    /// The stream to write to, which might not be seekable. It holds nothing after the value, so the value needs no
    /// length prefix or terminator.
    /// </param>
    /// <param name="value">The value.</param>
    void Serialize<T>(Stream destination, T value);

    /// <summary>Reads a value that <see cref="Serialize"/> wrote, on this node or another.</summary>
    /// <typeparam name="T">The declared type of the value.</typeparam>
    /// <param name="source">The stream to read from. It ends where the value ends.</param>
    T Deserialize<T>(Stream source);
}
