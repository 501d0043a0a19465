using System.Net;
using System.Net.Sockets;
using Redis.Server.Engine.Formats;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>
/// A fake Redis master that sends its replica what no installed server would: newer commands, or forms that only a
/// master may use.
/// </summary>
internal sealed class FakeMaster : IDisposable
{
    private static readonly string ReplicationId = new('a', 40);

    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly byte[] _copy;
    private readonly TaskCompletionSource<NetworkStream> _replica =
        new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <param name="write">Writes the contents of the full sync.</param>
    public FakeMaster(Action<RdbOutput> write)
    {
        using RdbOutput output = new(compress: false);
        output.Raw("REDIS0010"u8);
        write(output);
        output.Byte((byte)RdbOpcode.Eof);
        output.Int64LittleEndian(0); // no checksum
        _copy = output.Written.ToArray();
        _listener.Start();
        _ = AcceptAsync();
    }

    public int Port => ((IPEndPoint)_listener.LocalEndpoint).Port;

    /// <summary>Sends a command in the replication stream.</summary>
    public async Task SayAsync(string line) =>
        await (await _replica.Task).WriteAsync(RespClient.Request(line.Split(' ')));

    public void Dispose() => _listener.Dispose();

    private async Task AcceptAsync()
    {
        while (true)
            _ = ServeAsync((await _listener.AcceptTcpClientAsync()).GetStream());
    }

    private async Task ServeAsync(NetworkStream replica)
    {
        byte[] buffer = new byte[64 * 1024];
        int length = 0;
        RequestParser parser = new();
        while (await replica.ReadAsync(buffer.AsMemory(length)) is > 0 and int received)
        {
            length += received;
            while (parser.Parse(buffer.AsSpan(0, length), out int taken) == ParseStatus.Complete)
            {
                byte[] answer = Answer(parser.Args(buffer.AsSpan(0, taken)), out bool isSync);
                buffer.AsSpan(taken, length - taken).CopyTo(buffer);
                length -= taken;
                await replica.WriteAsync(answer);
                if (isSync)
                {
                    await replica.WriteAsync(_copy);
                    _replica.TrySetResult(replica);
                }
            }
        }
    }

    private byte[] Answer(CommandArgs args, out bool isSync)
    {
        isSync = args.Is(0, "psync"u8);
        return isSync ? [.. "+FULLRESYNC "u8, .. ByteText.Encode(ReplicationId), .. " 0\r\n$"u8,
                .. ByteText.Encode($"{_copy.Length}"), .. "\r\n"u8]
            : args.Is(0, "ping"u8) ? [.. "+PONG\r\n"u8]
            : args.Is(1, "ack"u8) ? []
            : args.Is(1, "raft-cluster"u8) ? [.. "-ERR Unrecognized REPLCONF option: raft-cluster\r\n"u8]
            : [.. "+OK\r\n"u8];
    }
}
