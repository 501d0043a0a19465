using System.Globalization;
using System.Net.Sockets;
using System.Text;

namespace Benchmarks.RoundTrips;

/// <summary>A client that waits in its socket, so that no change of threads adds to the measured latency.</summary>
internal sealed class BlockingClient(int port) : IDisposable
{
    private readonly StreamReader _replies =
        new(new NetworkStream(DelayedNetwork.Connect(port), ownsSocket: true) { ReadTimeout = 30_000 });

    public int Port => port;

    /// <summary>Sends inline commands together, and waits for their replies, whose values must be one line.</summary>
    /// <exception cref="IOException">A command failed, or a transaction was aborted.</exception>
    public void Call(params string[] commands)
    {
        _replies.BaseStream.Write(Encoding.ASCII.GetBytes(string.Join("\r\n", commands) + "\r\n"));
        for (int left = commands.Length; left > 0; left--)
        {
            string? line = _replies.ReadLine();
            if (line is null or "*-1" or ['-', ..])
                throw new IOException($"{string.Join(", ", commands)}: {line ?? "the connection was closed"}");

            if (line is ['*', ..])
                left += int.Parse(line.AsSpan(1), CultureInfo.InvariantCulture);
            else if (line is ['$', not '-', ..])
                _replies.ReadLine();
        }
    }

    public void Dispose() => _replies.Dispose();
}
