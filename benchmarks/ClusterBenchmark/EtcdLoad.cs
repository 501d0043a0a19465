using System.Buffers.Binary;
using System.Diagnostics;
using System.Net;
using System.Text;

namespace Benchmarks.ClusterBenchmark;

/// <summary>
/// Runs SET and GET as etcd's gRPC Put and Range, with as many concurrent calls as the load has outstanding requests.
/// All share one connection, which is cheapest for etcd.
/// </summary>
internal static class EtcdLoad
{
    // A fixed duration, because the request count of a pipelined load would take minutes.
    private static readonly TimeSpan Duration = TimeSpan.FromSeconds(2);

    /// <exception cref="IOException">A call failed.</exception>
    public static Figures Run(Load load, string host, int port)
    {
        using HttpClient client = CreateClient();
        byte[]? value = load.Command == "SET" ? new byte[load.ValueBytes] : null;
        Uri method = MethodOf(host, port, value);
        long start = Stopwatch.GetTimestamp();
        TimeSpan used = Environment.CpuUsage.TotalTime;
        List<double>[] callers = Task.WhenAll(Enumerable.Range(0, load.Clients * load.Pipeline).Select(async _ =>
        {
            List<double> waits = [];
            while (Stopwatch.GetElapsedTime(start) < Duration)
                waits.Add(await CallAsync(client, method, Message($"key:{Random.Shared.Next(load.Keys):D12}", value)));
            return waits;
        })).GetAwaiter().GetResult();
        TimeSpan time = Stopwatch.GetElapsedTime(start);
        Console.Write($" (etcd's client takes {(Environment.CpuUsage.TotalTime - used) / time:0.00} cores)");
        double[] all = [.. callers.SelectMany(waits => waits).Order()];
        return new Figures(Math.Round(all.Length / time.TotalSeconds), all[all.Length / 2], all[all.Length * 99L / 100]);
    }

    public static HttpClient CreateClient() => new(new SocketsHttpHandler { UseProxy = false })
    {
        DefaultRequestVersion = HttpVersion.Version20,
        DefaultVersionPolicy = HttpVersionPolicy.RequestVersionExact,
    };

    /// <summary>Put, or Range if there is no value.</summary>
    public static Uri MethodOf(string host, int port, byte[]? value) =>
        new($"http://{host}:{port}/etcdserverpb.KV/{(value is null ? "Range" : "Put")}");

    /// <summary>Returns the call's latency in milliseconds.</summary>
    public static async Task<double> CallAsync(HttpClient client, Uri method, byte[] message)
    {
        long start = Stopwatch.GetTimestamp();
        using ByteArrayContent content = new(message);
        content.Headers.TryAddWithoutValidation("content-type", "application/grpc");
        using HttpResponseMessage reply = await client.PostAsync(method, content);
        return reply.TrailingHeaders.TryGetValues("grpc-status", out IEnumerable<string>? status) && status.First() == "0"
            ? Stopwatch.GetElapsedTime(start).TotalMilliseconds : throw new IOException($"etcd answers: {reply}");
    }

    /// <summary>A gRPC header, then a protocol buffer with the key as field 1 and the value as field 2.</summary>
    public static byte[] Message(string key, byte[]? value)
    {
        const int head = 5;
        using MemoryStream stream = new() { Position = head };
        using BinaryWriter writer = new(stream);
        Field(1, Encoding.ASCII.GetBytes(key));
        if (value is not null)
            Field(2, value);
        byte[] message = stream.ToArray();
        BinaryPrimitives.WriteInt32BigEndian(message.AsSpan(1), message.Length - head);
        return message;

        void Field(int number, byte[] bytes)
        {
            writer.Write((byte)((number << 3) | 2));
            writer.Write7BitEncodedInt(bytes.Length);
            writer.Write(bytes);
        }
    }
}
