using System.Net;
using StackExchange.Redis;

namespace Frameworks;

/// <summary>
/// A silo with its membership table and grain state in Redis. An item is acknowledged when a grain has stored it, and
/// done when the grain has read it back from storage.
/// </summary>
internal static class OrleansApplication
{
    public static async Task<Func<int, Task>> StartAsync(string connection, int port, Action<int> done)
    {
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        builder.UseOrleans(silo => silo
            .ConfigureEndpoints(IPAddress.Loopback, port, gatewayPort: 0)
            .UseRedisClustering(connection)
            .AddRedisGrainStorageAsDefault(
                options => options.ConfigurationOptions = ConfigurationOptions.Parse(connection)));
        IHost host = builder.Build();
        await host.StartAsync();
        IGrainFactory grains = host.Services.GetRequiredService<IGrainFactory>();
        return async id =>
        {
            IItemGrain grain = grains.GetGrain<IItemGrain>(id);
            await grain.StoreAsync($"item {id}");
            _ = VerifyAsync(grain, id);
        };

        async Task VerifyAsync(IItemGrain grain, int id)
        {
            while (true)
            {
                try
                {
                    if (await grain.LoadAsync() == $"item {id}")
                        done(id);

                    return;
                }
                catch (Exception)
                {
                    await Task.Delay(100); // the connection was lost with its node
                }
            }
        }
    }
}

public interface IItemGrain : IGrainWithIntegerKey
{
    Task StoreAsync(string text);

    Task<string?> LoadAsync();
}

[GenerateSerializer]
public sealed class Item
{
    [Id(0)]
    public string? Text { get; set; }
}

public sealed class ItemGrain : Grain<Item>, IItemGrain
{
    public Task StoreAsync(string text)
    {
        State.Text = text;
        return WriteStateAsync();
    }

    public async Task<string?> LoadAsync()
    {
        State = new Item();
        await ReadStateAsync();
        return State.Text;
    }
}
